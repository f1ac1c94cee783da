import { Readable } from 'node:stream';

export interface Peeked {
  /** What the node reads: the same stream, unless that has already emitted its end or its error. */
  readonly stream: Readable;
  /** The whole content. Undefined if it is too long, or if the stream has stalled or failed. */
  readonly content?: Buffer | undefined;
  readonly error?: Error;
}

/**
 * Reads a response stream to its end and puts the content back, so that the request can be booked at once. HTTP Request reads
 * its responses only after all its requests have been answered. Waiting for that would deadlock, because its other requests
 * may need the permit and the reservation of this request. The node gets the same stream object, from which n8n takes the
 * charset and the file name. Never rejects.
 *
 * @param idleMs after this long without data, the stream is left to the node and its timeouts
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
      // Returns null until that many bytes have arrived or the stream has ended.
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
    // The error listener stays: an error before the node reads the stream would otherwise be uncaught.
    stream.on('readable', onReadable).on('end', onEnd).on('close', onClose).on('error', onError);
  });
}

const failing = (error: Error): Readable =>
  new Readable({
    read() {
      this.destroy(error);
    },
  });
