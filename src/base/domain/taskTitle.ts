import { maskProse } from '../core/mask';
import { replaceControls, shorten } from '../core/text';

/* Derives human-readable task names for lists, where a generated ID would be meaningless. */

/** Maximum title length, in characters. */
export const MAX_TITLE = 80;

/** Field names that make good titles, in order of preference. They are lower case and have no separators. */
const TITLE_FIELDS =
  'title subject name topic question query headline text chatinput message prompt task summary description content filename url'.split(
    ' ',
  );
/** Fields that hold transport metadata rather than content, such as the headers from n8n's Webhook node. */
const TRANSPORT_FIELD = /^(?:headers|webhookurl|executionmode|base64|swarm)$/;
const SECRET_FIELD =
  /^(?:pass|pwd|pin|otp|auth)$|(?:pass(?:word|wd|phrase)|secret|token|(?:api|access|secret|private|subscription)key|authorization|cookie|credential)$|(?:password|secret|apikey|cookie|credential)s$/;
/** Fields that only number a row, as those of n8n's Data Table and Google Sheets nodes do. */
const ROW_NUMBER = /^(?:id|rownumber)$/;
const TIMESTAMP = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.Z+-]{0,20}$/;
const NUMBER = /^-?\d[\d.,]*$/;
/** Maximum number of values to inspect, which bounds the time spent on large data. */
const MAX_VALUES = 200;
/**
 * How many characters are scanned for secrets before a title is truncated. This exceeds the title length, because a
 * secret that is cut off may not be recognised.
 */
const MAX_MASKED = 1000;

const plainName = (field: string): string => field.toLowerCase().replace(/[-_ ]/g, '');

/** Whether a field name indicates a secret, such as `password` or `x-api-key`. */
export const isSecretField = (field: string): boolean => SECRET_FIELD.test(plainName(field));

/**
 * Whether an object is a name/value pair with a secret name, such as `{ name: 'X-Api-Key', value }`. n8n stores headers
 * and parameters in this form.
 */
export const isSecretPair = ({ name, key }: { name?: unknown; key?: unknown }): boolean =>
  [name, key].some((field) => typeof field === 'string' && isSecretField(field));

/** Whether an ID contains a UUID or a hash, as the generated task IDs and keys do. */
export const isGeneratedId = (id: string): boolean =>
  /[0-9a-f]{24}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/i.test(id);

/** Abbreviates the UUIDs and hashes in an ID, and keeps what surrounds them: `child-7e341e23…-4`. */
export const shortId = (id: string): string =>
  id.replace(/([0-9a-f]{8})(?:[0-9a-f]{16,}|(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})/gi, '$1…');

/**
 * Derives a one-line title from a task's data, with secrets masked. Uses the shallowest field named like `title` or
 * `subject`, or else the first few values. A number gets its field name. Row numbers and timestamps are used only if
 * there is nothing else. Returns undefined if the data has no readable values.
 */
export function titleOf(data: unknown): string | undefined {
  const words: string[] = [];
  const rowNumbers: string[] = [];
  const times: string[] = [];
  let level: [name: string, value: unknown][] = [['', data]];
  let left = MAX_VALUES;
  while (level.length > 0) {
    const next: typeof level = [];
    const titles: string[] = [];
    for (const [name, value] of level) {
      const field = plainName(name);
      if (SECRET_FIELD.test(field) || TRANSPORT_FIELD.test(field)) continue;
      if (typeof value === 'object' && value !== null) {
        if ('value' in value && isSecretPair(value as object)) continue;
        const entries = Object.entries(Array.isArray(value) ? value.slice(0, 10) : value);
        next.push(...entries.slice(0, left));
        left = Math.max(0, left - entries.length);
        continue;
      }
      const text = readableText(value);
      if (text === '') continue;
      // The index of an array is not a name.
      const named = NUMBER.test(name) ? text : `${name} ${text}`.trim();
      if (TIMESTAMP.test(text)) times.push(named);
      else if (!NUMBER.test(text)) words.push(text);
      else (ROW_NUMBER.test(field) ? rowNumbers : words).push(named);
      const rank = TITLE_FIELDS.indexOf(field);
      if (rank >= 0) titles[rank] ??= text;
    }
    const title = titles.find(Boolean);
    if (title !== undefined) return toLine(title);
    level = next;
  }
  const parts = [words, rowNumbers, times].find(({ length }) => length > 0);
  return parts && toLine(parts.slice(0, 12).join(', '));
}

function readableText(value: unknown): string {
  if (typeof value === 'number') return String(value);
  if (typeof value !== 'string') return '';
  const text = value.trim().slice(0, MAX_MASKED);
  return !/[\s/]/.test(text) && isGeneratedId(text) ? '' : text;
}

/** Whitespace other than a single space, which needs no replacement. */
const IRREGULAR_SPACE = /\s{2,}|[^\S ]/g;

function toLine(text: string): string {
  const masked = maskProse(text.slice(0, MAX_MASKED));
  // Normalising the spaces is slow, so try only the start of the text first. The start is enough if it still
  // covers the title and the next two characters, which `shorten` reads to avoid splitting a grapheme.
  const start = masked.slice(0, MAX_TITLE + 20).replace(IRREGULAR_SPACE, ' ');
  const line = start.length > MAX_TITLE + 2 ? start : masked.replace(IRREGULAR_SPACE, ' ');
  return replaceControls(shorten(line, MAX_TITLE));
}

/**
 * Returns a task's display name: its title, else a human-chosen ID, else its `ref`, else its abbreviated generated ID.
 * Omit `title` and `ref` for users who are not allowed to read task input.
 */
export function readableName(task: {
  readonly key: string;
  readonly taskId?: string | null | undefined;
  readonly ref?: string | null | undefined;
  readonly title?: string | null | undefined;
}): string {
  const { key, taskId, ref, title } = task;
  if (title) return title;
  const chosen = [taskId, key].find((id) => id && !isGeneratedId(id));
  const location = ref && !ref.startsWith('claim:') ? toLine(ref) : undefined;
  return chosen ?? location ?? shortId(taskId ?? key);
}
