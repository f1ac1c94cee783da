import type { PlainResponse, ResponseFacts } from '../../../src';
import { fieldsOf } from '../../internals/langchain';

/*
 * A stored response has its vectors as base64, in 32 bits for each number where that loses nothing: 8 KB for a vector of
 * text-embedding-3-small, instead of 32 KB as JSON.
 */

const isVector = (value: unknown): value is number[] =>
  Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'number');

/** @returns undefined for a response without vectors, or with data that JSON would change */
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
    const { $f32, $f64 } = fieldsOf(value);
    const base64 = $f32 ?? $f64;
    if (typeof base64 !== 'string') return value;
    // A copy, because a small Buffer is a part of a shared one.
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
