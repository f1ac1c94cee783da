import type { Json } from '../core/json';
import { mask } from '../core/mask';
import { shorten } from '../core/text';
import { isSecretField, isSecretPair } from './taskTitle';

/** About how much of an input is stored, in bytes of JSON. */
export const MAX_INPUT_BYTES = 2048;
/** Masking needs the end of a secret that begins within the excerpt. */
const MASK_MARGIN = 1000;
/** No pattern recognises a secret in a shorter text. */
const MIN_SECRET = 6;
/** A long text leaves this much for each field after it, up to half of the room. */
const BYTES_PER_FIELD = 64;

export interface InputExcerpt {
  /** The input with its secrets masked. A shortened text ends with an ellipsis; fields and items that did not fit are missing. */
  readonly value: Json;
  readonly isTruncated: boolean;
  /** Size of the whole input as JSON. */
  readonly bytes: number;
}

const sizeOf = (value: Json): number => Buffer.byteLength(JSON.stringify(value) ?? '');

/** A masked copy of an input that keeps its structure and fits into `MAX_INPUT_BYTES`. */
export function excerptOf(input: Json): InputExcerpt {
  const bytes = sizeOf(input);
  const fits = bytes <= MAX_INPUT_BYTES;

  function copyText(text: string, room: number): string {
    if (text.length < MIN_SECRET) return text;
    if (fits) return mask(text);
    const isCut = text.length > room + MASK_MARGIN;
    const masked = mask(text.slice(0, room + MASK_MARGIN));
    // The cut may have split a secret, so the last word goes too, unless it is beyond the excerpt anyway.
    let copy =
      isCut && masked.length < room + MASK_MARGIN
        ? `${masked.slice(0, masked.lastIndexOf(' ') + 1)}…`
        : masked;
    for (let size = sizeOf(copy); size > room && copy.length > 1; size = sizeOf(copy)) {
      copy = shorten(copy, Math.max(1, Math.floor((copy.length * room) / size)));
    }
    return copy;
  }

  function copyOf(value: Json, room: number): Json {
    if (typeof value === 'string') return copyText(value, Math.max(0, room));
    if (typeof value !== 'object' || value === null) return value;
    const isList = Array.isArray(value);
    const entries = Object.entries(isList ? value.slice(0, MAX_INPUT_BYTES) : value);
    const copies: [string, Json][] = [];
    let left = room - 2;
    for (const [name, part] of entries) {
      if (!fits) left -= isList ? 1 : sizeOf(name) + 2;
      if (!fits && left <= 0) break;
      const reserve = Math.min(left / 2, (entries.length - copies.length - 1) * BYTES_PER_FIELD);
      const isSecret = isSecretField(name) || (name === 'value' && !isList && isSecretPair(value));
      const copy = isSecret ? '***' : copyOf(part, Math.floor(left - reserve));
      if (!fits) left -= sizeOf(copy);
      copies.push([name.length < 20 ? name : mask(name), copy]);
    }
    return isList ? copies.map(([, copy]) => copy) : Object.fromEntries(copies);
  }

  return { value: copyOf(input, MAX_INPUT_BYTES), isTruncated: !fits, bytes };
}
