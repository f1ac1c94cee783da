import { isObject } from '../../base/core/json';
import type { PlainResponse } from './storedResponses';

/** The ordinary spellings of a time of day or a timestamp. A false match only costs a request. */
const TIMES = [
  /\d[:：]\d\d/, // 9:30, also within an ISO timestamp
  /\d{8}T\d{4}/, // 20261224T0930, as in iCalendar
  /(?<![\w.])[12]\d{9}(?:\d{3})?(?!\d)/, // Unix time in seconds or ms
  /\d ?(?:[ap]\.?m\b|uhr\b|h ?\d\d\b|[時时点시])/i, // 9 pm, 9.30 Uhr, 9h30
  /\b(?:o['’]clock|noon|midnight)\b/i,
  /\b(?:half|quarter|five|ten|twenty|minutes?) (?:past|to) (?:\d|(?:one|two|three|four|five|six|seven|eight|nine|ten|eleven|twelve)\b)/i,
  /\d \d\d? (?:\d\d? ){0,2}[*?]/, // 30 9 * * *, the minute and hour of a cron expression
  /"(?:hour|minute)s?\\*": ?\d/i, // {"hour": 9, "minute": 30}
];

/** The fields in which providers report when they created a response, and how long that took. */
const TIMING_FIELD = /^(?:created|completed)(?:_?at)?$|^createTime$|_duration$/i;

/**
 * Whether the model has written a time, in its text or in a tool call. It may have copied that time from the prompt, or
 * computed it from the prompt's, as in "remind me in one minute".
 */
export function containsTime({ text, message }: PlainResponse): boolean {
  // Skip timing fields only directly inside a field of the message, such as the HTTP body or LangChain's metadata.
  // Deeper fields of the same name belong to tool calls.
  const parts = Object.values(message).map((part) =>
    isObject(part) ? Object.entries(part).filter(([name]) => !TIMING_FIELD.test(name)) : part,
  );
  const written = JSON.stringify([text, parts]).replaceAll('\\n', ' ');
  return TIMES.some((time) => time.test(written));
}
