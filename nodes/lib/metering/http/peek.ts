import { Readable } from 'node:stream';

export interface Peeked {
  /**
   * The stream for the node to read: the original, or a substitute if the original has already emitted `end` or
   * `error`.
   */
  readonly stream: Readable;
  /** The whole content. Undefined if it is too long, or if the stream has stalled or failed. */
  readonly content?: Buffer | undefined;
  readonly error?: Error;
}

/**
 * Reads a response body ahead of the n8n node, so that the request's usage can be recorded immediately. The body is
 * then put back into the stream. The node needs the original stream object, because n8n reads the charset and file name
 * from it. Never rejects.
 *
 * Waiting for the node to read the stream could deadlock. The HTTP Request node reads no response until all of its
 * requests are answered. Those requests may be waiting for the rate limit capacity that this request holds.
 *
 * @param idleMs stop reading after this long without data; the node's own timeouts then apply
 */
export function peek(stream: Readable, maxBytes: number, idleMs: number): Promise<Peeked> {
  if (stream.destroyed || stream.readableObjectMode) return Promise.resolve({ stream });
  return new Promise((resolve) => {
    const finish = (peeked: Peeked) => {
      clearTimeout(idle);
      stream.off('readable', onReadable).off('end', onEnd).off('close', onClose);
      resolve(peeked);
    };
    const onReadable = () => {
      idle.refresh();
      // `read` returns null until `maxBytes` have arrived or the stream has ended.
      const content = stream.read(maxBytes) as Buffer | null;
      if (content === null) return;
      // Put the content back in the same tick. Otherwise the stream would emit `end`.
      stream.unshift(content);
      finish({ stream, content: content.length < maxBytes ? content : undefined });
    };
    const onEnd = () =>
      finish({ stream: Readable.from([], { objectMode: false }), content: Buffer.alloc(0) });
    const onError = (error: Error) => finish({ stream: failing(error), error });
    const onClose = () => onError(new Error('The response stream closed prematurely'));
    const idle = setTimeout(() => finish({ stream }), idleMs);
    // The error listener is never removed. Without a listener, a stream error that occurs before the node starts
    // reading would be an uncaught exception.
    stream.on('readable', onReadable).on('end', onEnd).on('close', onClose).on('error', onError);
  });
}

const failing = (error: Error): Readable =>
  new Readable({
    read() {
      this.destroy(error);
    },
  });
