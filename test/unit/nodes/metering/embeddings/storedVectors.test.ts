import { packVectors, unpackVectors } from '../../../../../nodes/metering/embeddings/storedVectors';

const vectorOf = (number: (at: number) => number) =>
  Array.from({ length: 1536 }, (_, at) => number(at + 1));

test.each([
  ['32 bits', vectorOf((at) => Math.fround(1 / at)), 8300],
  ['64 bits', vectorOf((at) => -1 / at), 16_500],
])(
  'a vector of numbers with %s is restored exactly from a compact form',
  (_bits, embedding, bytes) => {
    const body = { data: [{ embedding }], model: 'm' };
    const stored = packVectors(body);
    expect(stored && unpackVectors(stored)).toEqual(body);
    expect(JSON.stringify(stored).length).toBeLessThan(bytes);
  },
);

test.each([[{ data: [] }], [[[]]], [{ data: [[1], new Float32Array(2)] }]])(
  'the response %j is not stored, because it has no vectors or would come back changed',
  (body) => expect(packVectors(body)).toBeUndefined(),
);
