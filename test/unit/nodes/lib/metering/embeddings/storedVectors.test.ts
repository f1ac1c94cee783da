import {
  packVectors,
  unpackVectors,
} from '../../../../../../nodes/lib/metering/embeddings/storedVectors';

const vectorOf = (number: (at: number) => number) =>
  Array.from({ length: 1536 }, (_, at) => number(at + 1));

test.each([
  ['32 bits', vectorOf((at) => Math.fround(1 / at)), 8300],
  ['64 bits', vectorOf((at) => -1 / at), 16_500],
])(
  'an embedding vector with %s per number is restored exactly from its compact encoding',
  (_bits, embedding, bytes) => {
    const body = { data: [{ embedding }], model: 'm' };
    const stored = packVectors(body);
    expect(stored && unpackVectors(stored)).toEqual(body);
    expect(JSON.stringify(stored).length).toBeLessThan(bytes);
  },
);

test.each([[{ data: [] }], [[[]]], [{ data: [[1], new Float32Array(2)] }]])(
  'the embeddings response %j is not cached, because it has no vectors or cannot be restored exactly',
  (body) => expect(packVectors(body)).toBeUndefined(),
);
