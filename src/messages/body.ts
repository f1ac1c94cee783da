import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { TextDecoder } from 'node:util';
import { brotliDecompressSync, gunzipSync, inflateSync } from 'node:zlib';

import { messageOf, ValidationError } from '../core/errors';
import type { Delivery } from '../domain/message';
import type { Json } from '../core/json';

type Body = Pick<Delivery, 'body' | 'properties'>;

const DECOMPRESS = new Map([
  ['gzip', gunzipSync],
  ['deflate', inflateSync],
  ['br', brotliDecompressSync],
]);

/**
 * The body without its compression. Gzip is recognised by its first bytes, because many senders do not name it.
 *
 * @returns undefined when it has more than `maxBytes`: a small message can unpack to gigabytes
 */
export function unpackBody({ body, properties }: Body, maxBytes: number): Buffer | undefined {
  if (body.length > maxBytes) return undefined;
  const isGzip = body[0] === 0x1f && body[1] === 0x8b;
  const encoding = isGzip ? 'gzip' : properties.contentEncoding?.toLowerCase();
  const decompress = encoding === undefined ? undefined : DECOMPRESS.get(encoding);
  if (!decompress) return body;
  try {
    return decompress(body, { maxOutputLength: maxBytes });
  } catch (error) {
    // Otherwise it is damaged or not compressed at all, and is judged as it is.
    return (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE' ? undefined : body;
  }
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

/** The characters of windows-1252 from 0x80 on. Some versions of Node read control characters there. */
const WINDOWS = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ';
const inWindows = (sign: string) => WINDOWS[sign.charCodeAt(0) - 0x80] ?? sign;

/**
 * Text in UTF-8, with or without a byte order mark, else in the charset that the sender names: in `content_type`, or as
 * Celery does in `content_encoding`.
 *
 * @returns undefined when it is neither
 */
export function decodeText(
  bytes: Buffer,
  { contentType = '', contentEncoding }: Body['properties'],
): string | undefined {
  try {
    return utf8.decode(bytes);
  } catch {
    const charset = /charset="?([\w.:-]+)/i.exec(contentType)?.[1] ?? contentEncoding;
    try {
      const decoder = charset && new TextDecoder(charset, { fatal: true });
      if (!decoder) return undefined;
      const text = decoder.decode(bytes);
      return decoder.encoding === 'windows-1252' ? text.replace(/[\x80-\x9f]/g, inWindows) : text;
    } catch {
      return undefined;
    }
  }
}

/** The text of a body; undefined when it is binary or unpacks to more than `maxBytes`. */
export function readText(message: Body, maxBytes: number): string | undefined {
  const bytes = unpackBody(message, maxBytes);
  return bytes && decodeText(bytes, message.properties);
}

/** @throws ValidationError when the file cannot be read, or as `decodeFile` */
export async function readTextFile(file: string, field: string): Promise<string> {
  const bytes = await readFile(file).catch((error: unknown) => {
    const problem = `cannot be read: ${messageOf(error)}`;
    throw new ValidationError(field, problem, 'Specify a readable file.');
  });
  return decodeFile(bytes, field);
}

const BYTE_ORDER_MARKS = new Map([
  ['fffe', 'utf-16le'],
  ['feff', 'utf-16be'],
]);

/**
 * The text of a file as people save it: in UTF-8 or UTF-16, with the line ends of any system.
 *
 * @param field names the file
 * @throws ValidationError when it has another encoding: a guess could change names without a word
 */
export function decodeFile(bytes: Buffer, field: string): string {
  const charset = BYTE_ORDER_MARKS.get(bytes.toString('hex', 0, 2)) ?? 'utf-8';
  try {
    return new TextDecoder(charset, { fatal: true }).decode(bytes).replace(/\r\n?/g, '\n');
  } catch {
    throw new ValidationError(
      field,
      'uses a legacy encoding, such as windows-1252 ("ANSI")',
      'Save the file as UTF-8.',
    );
  }
}

/** Says that a text is not JSON, and in which line, if the parser tells it. */
export function notJson(text: string): string {
  if (text.trim() === '') return 'is empty';
  const position = positionOfError(text);
  if (position === undefined) return 'is not JSON';
  const before = text.slice(0, position);
  const [line, last] = [before, before.trimEnd()].map((part) => part.split('\n').length);
  // A comma is missing, or one too many, at the end of the line before.
  return line === last
    ? `is not JSON: see line ${line}`
    : `is not JSON: see lines ${last} and ${line}`;
}

function positionOfError(text: string): number | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    const message = messageOf(error);
    const [, position] = /at position (\d+)/.exec(message) ?? [];
    if (position !== undefined) return Number(position);
    // Else it quotes the ten characters before the place, and those behind it.
    const [, before, quoted = '', after] =
      /^.*?, (\.\.\.)?"([^]{0,100})"(\.\.\.)? is not valid JSON$/.exec(message) ?? [];
    if (before) return text.indexOf(quoted) + 10;
    return after === undefined ? undefined : 0;
  }
}

/** Replaces the numbers of a JSON text, without those inside of texts. */
export function replaceNumbers(json: string, replace: (written: string) => string): string {
  let inText = false;
  return json.replace(/\\[^]|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inText = !inText;
    return inText || /^["\\]/.test(token) ? token : replace(token);
  });
}

/** Whether JavaScript would change a number as it is written. */
export const isRounded = (written: string) => String(Number(written)) !== written;
const LONG_NUMBER = /[:,[]\s*-?\d{16}/;

/** Whole numbers may have a point, as spreadsheets write them. */
const isLongId = (written: string) =>
  /^-?\d{16,}(\.0*)?$/.test(written) && isRounded(written.replace(/\..*/, ''));

/**
 * Parses JSON. Whole numbers that JavaScript would round, such as ids of 64 bits, become texts: two ids must never
 * become one.
 *
 * @throws SyntaxError when the text is not JSON
 */
export function parseJson(text: string): Json {
  return JSON.parse(quoteLongIds(text)) as Json;
}

export function quoteLongIds(json: string): string {
  if (!LONG_NUMBER.test(json)) return json;
  return replaceNumbers(json, (written) =>
    isLongId(written) ? `"${written.replace(/\..*/, '')}"` : written,
  );
}

/** Changes a body. Its numbers stay as they are written, also those that JavaScript would round. */
export function rewriteBody(text: string, change: (body: Json | undefined) => Json): string {
  const mark = randomUUID();
  const marked = replaceNumbers(withoutOuterQuotes(text), (written) =>
    isRounded(written) ? `"${mark}${written}"` : written,
  );
  const parts = JSON.stringify(change(parseBody(marked))).split(`"${mark}`);
  return parts.map((part, at) => (at === 0 ? part : part.replace('"', ''))).join('');
}

/** Decodes JSON that was encoded twice, as `parseBody` does. */
function withoutOuterQuotes(text: string): string {
  const isTwice = /^\s*"/.test(text) && typeof parseBody(text) === 'object';
  return isTwice ? (JSON.parse(text) as string) : text;
}

/** The same. JSON that was encoded twice is decoded twice. @returns undefined when the text is not JSON */
export function parseBody(text: string): Json | undefined {
  try {
    const json = parseJson(text);
    if (typeof json !== 'string' || !/^\s*[{[]/.test(json)) return json;
    return parseBody(json) ?? json;
  } catch {
    return undefined;
  }
}
