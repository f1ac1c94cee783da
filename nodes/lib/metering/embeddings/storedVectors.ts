import { fieldsIn, type PlainResponse, type ResponseFacts } from '../../../../src/internal';

/*
 * Vectors are stored as base64: as 32-bit floats where that is lossless, otherwise as 64-bit floats. A vector of
 * text-embedding-3-small takes 8 KB instead of 32 KB as JSON.
 */

const isVector = (value: unknown): value is number[] =>
  Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'number');

/**
 * Encodes an embeddings response for the cache. Returns undefined if it has no vectors, or has typed arrays, which do
 * not survive a JSON round trip.
 */
export function packVectors(body: unknown): PlainResponse | undefined {
  let hasVectors = false;
  let isPlain = true;
  const packed = JSON.stringify(body, (_name, value: unknown) => {
    if (ArrayBuffer.isView(value)) isPlain = false;
    if (!isVector(value)) return isPlain ? value : undefined;
    hasVectors = true;
    return value.every((one) => Math.fround(one) === one)
      ? { $f32: Buffer.from(Float32Array.from(value).buffer).toString('base64') }
      : { $f64: Buffer.from(Float64Array.from(value).buffer).toString('base64') };
  });
  return hasVectors && isPlain ? { text: 'vectors', message: { packed } } : undefined;
}

export function unpackVectors({ message }: PlainResponse): unknown {
  return JSON.parse(String(message.packed), (_name, value: unknown) => {
    const { $f32, $f64 } = fieldsIn(value);
    const base64 = $f32 ?? $f64;
    if (typeof base64 !== 'string') return value;
    // Copy the bytes into their own ArrayBuffer. A small Buffer is backed by Node's shared pool, which also holds
    // unrelated data.
    const { buffer } = new Uint8Array(Buffer.from(base64, 'base64'));
    return Array.from($f32 ? new Float32Array(buffer) : new Float64Array(buffer));
  });
}

export const factsOfVectors = ({ text, message }: PlainResponse): ResponseFacts => ({
  text,
  callsTools: false,
  finishReasons: [],
  isFaulty: typeof message.packed !== 'string',
  finalText: undefined,
});
