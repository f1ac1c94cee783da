import { PassThrough, Readable } from 'node:stream';

import { peek } from '../../../../../../nodes/lib/metering/http/peek';

/** Reads a response stream through `data` events, as n8n does. */
const read = (stream: Readable) =>
  new Promise<string>((resolve, reject) => {
    let text = '';
    stream.on('data', (chunk: Buffer) => (text += chunk.toString()));
    stream.once('end', () => resolve(text)).once('error', reject);
  });

function begunStream(): PassThrough {
  const stream = new PassThrough();
  stream.write('x'.repeat(1000));
  return stream;
}

test.each([
  [0, true],
  [1, true],
  [199, true],
  [200, false],
  [5000, false],
])(
  'peeking at a %i kB response leaves it fully readable (content captured: %s)',
  async (size, isKnown) => {
    const source = Readable.from(Array(size).fill('x'.repeat(1000)), { objectMode: false });
    const { stream, content } = await peek(source, 200_000, 60_000);
    expect(content?.length).toBe(isKnown ? size * 1000 : undefined);
    expect(stream.readableLength).toBeLessThan(1_000_000);
    await new Promise(setImmediate);
    expect(await read(stream)).toHaveLength(size * 1000);
  },
);

test('a stream error during peeking reaches the node unchanged', async () => {
  const source = begunStream();
  const peeking = peek(source, 200_000, 60_000);
  const error = new Error('aborted');
  source.destroy(error);
  await expect(read((await peeking).stream)).rejects.toBe(error);
});

test('peeking gives up on a stalled response, and the node still receives the whole stream', async () => {
  const source = begunStream();
  const { stream, content } = await peek(source, 200_000, 1);
  source.end('y');
  expect(content).toBeUndefined();
  expect(await read(stream)).toHaveLength(1001);
});
