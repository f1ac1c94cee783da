import {
  type Json,
  messageOf,
  parseJson,
  ValidationError,
  truncate,
} from '../../../../src/internal';

/* Finds the JSON in an LLM response: bare, in a Markdown code block, between prose, or after the model's reasoning. */

const EXAMPLE =
  'Use one JSON list, such as ["first task", "second task"] or [{"topic": "History"}, {"topic": "Trade"}].';

/** Builds a validation error for the Task List field, with an example of valid input. */
export const invalidPlan = (problem: string, remedy?: string): ValidationError =>
  new ValidationError('Task List', problem, remedy ? `${remedy} ${EXAMPLE}` : EXAMPLE);

/** Text that starts like a JSON list or object. It may be malformed or truncated. */
interface Candidate {
  readonly source: string;
  /**
   * Where the candidate appears in the response:
   * - `fenced`: in a code block
   * - `block`: on lines of its own
   * - `announced`: after a colon on the first line
   * - `inline`: anywhere else in prose, where it is probably an example
   */
  readonly position: 'fenced' | 'block' | 'announced' | 'inline';
}

/**
 * Extracts the JSON value from an LLM response.
 *
 * @throws ValidationError if the text contains no JSON, malformed JSON or several different values. Guessing could run
 *   the wrong tasks.
 */
export function jsonInText(text: string): Json {
  const whole = tryParse(text.trim());
  if (whole !== undefined) return whole;
  const candidates = candidatesIn(text);
  const hasBlock = candidates.some(({ position }) => ['fenced', 'block'].includes(position));
  const plans = candidates.filter(({ position }) => position !== 'inline');
  if (plans.length === 0) {
    const start = JSON.stringify(truncate(text.trim(), 60));
    throw invalidPlan(`is not a list, but text that starts with ${start}`, expressionRemedy(text));
  }
  // If the response has JSON in a block of its own, ignore JSON within sentences, which is probably an example. Without
  // such a block, any JSON value could be the task list, so all of the values must be equal.
  const values = (hasBlock ? plans : candidates).map(({ source }) => parse(source, text));
  const { size } = new Set(values.map((value) => JSON.stringify(value)));
  if (size > 1) throw invalidPlan(`is ambiguous: it contains ${size} different JSON values`);
  return values[0] ?? null;
}

/** Parses JSON, or returns undefined if the text is not valid JSON. */
export function tryParse(text: string): Json | undefined {
  try {
    return parseJson(text);
  } catch {
    return undefined;
  }
}

function parse(source: string, text: string): Json {
  try {
    return parseJson(source);
  } catch (error) {
    throw invalidPlan(
      `is not JSON: ${messageOf(error)}`,
      expressionRemedy(text) ?? "If the response was truncated, raise the model's token limit.",
    );
  }
}

const expressionRemedy = (text: string): string | undefined =>
  text.includes('{{')
    ? 'Switch the field from Fixed to Expression, so that n8n evaluates {{ }}.'
    : undefined;

const REASONING = 'think|thinking|thought|reasoning';

/**
 * Matches a reasoning tag, a code fence with its language, or the start of a JSON array or object. Markdown links and
 * checkboxes do not count as JSON.
 */
const TOKEN = String.raw`<(?<slash>/?)(?<tag>${REASONING})>|(?<fence>\`{3,}|~{3,})(?<language>\w*)|\[(?=[ \t]*(?:[\r\n[\]{"'“/\d-]|$))|\{(?=\s*(?:["'“/]|\w+\s*:|$))`;

/**
 * Finds the possible JSON values in a text. The scan skips over each value as a whole, so that tags and code fences
 * inside JSON strings are ignored.
 */
function candidatesIn(text: string): Candidate[] {
  const tokens = new RegExp(TOKEN, 'gi');
  let found: Candidate[] = [];
  let answerStart = skipSpace(text, 0);
  let firstLineEnd = -1;
  for (let token = tokens.exec(text); token; token = tokens.exec(text)) {
    const { slash, tag, fence, language = '' } = token.groups ?? {};
    if (tag !== undefined) {
      // Some providers send `</think>` without an opening `<think>`. All text up to that point is the model's
      // reasoning, so discard any JSON found there.
      if (slash) found = [];
      else tokens.lastIndex = endOfReasoning(text, tag, tokens.lastIndex);
      answerStart = skipSpace(text, tokens.lastIndex);
    } else if (fence !== undefined) {
      const start = skipSpace(text, tokens.lastIndex);
      const isValue = /[[{]/.test(text.charAt(start));
      const end = closingFence(text, fence, isValue ? endOfValue(text, start) : start);
      const source = text.slice(start, end).trim();
      // A block in another language, such as TOML, may start with a bracket too.
      const isJson = isValue && (language === '' || tryParse(source) !== undefined);
      if (isJson || /^json/i.test(language)) found.push({ source, position: 'fenced' });
      tokens.lastIndex = end + fence.length;
    } else {
      tokens.lastIndex = endOfValue(text, token.index);
      const source = text.slice(token.index, tokens.lastIndex);
      if (firstLineEnd < answerStart) firstLineEnd = endOfLine(text, answerStart);
      const position = positionOf(text, answerStart, firstLineEnd, token.index, tokens.lastIndex);
      if (position) found.push({ source, position });
    }
  }
  return found;
}

/**
 * Returns the index of the closing fence, or the text's length if there is none. Avoids `indexOf`, which takes
 * quadratic time for a very long fence.
 */
function closingFence(text: string, fence: string, from: number): number {
  for (const { 0: run, index } of text.slice(from).matchAll(/`+|~+/g)) {
    if (run.startsWith(fence)) return from + index;
  }
  return text.length;
}

function endOfReasoning(text: string, tag: string, from: number): number {
  const closing = new RegExp(`</(${REASONING})>`, 'gi');
  closing.lastIndex = from;
  for (let found = closing.exec(text); found; found = closing.exec(text)) {
    if (found[1]?.toLowerCase() === tag.toLowerCase()) return closing.lastIndex;
  }
  throw invalidPlan(
    `is not a list: the response ends inside its <${tag}> block`,
    "If it was truncated, raise the model's token limit.",
  );
}

function endOfLine(text: string, from: number): number {
  const end = text.indexOf('\n', from);
  return end < 0 ? text.length : end;
}

function skipSpace(text: string, from: number): number {
  let at = from;
  while (/\s/.test(text.charAt(at))) at += 1;
  return at;
}

/**
 * Returns the index just past the JSON value that begins at `start`. If the closing bracket is missing, the value ends
 * at the next code fence, or at a tag such as `</think>`.
 */
function endOfValue(text: string, start: number): number {
  const parts = new RegExp(String.raw`\\.|["\n[\]{}]|\`{3}|~{3}|</(?:${REASONING})>`, 'gi');
  parts.lastIndex = start;
  let depth = 0;
  let inString = false;
  for (let part = parts.exec(text); part; part = parts.exec(text)) {
    const [sign] = part;
    // A JSON string cannot span lines, so a stray quote affects only its own line.
    if (sign === '"' || sign === '\n') inString = sign === '"' && !inString;
    else if (inString || sign.startsWith('\\')) continue;
    else if (sign.length > 1) return part.index;
    else depth += '[{'.includes(sign) ? 1 : -1;
    if (depth === 0) return parts.lastIndex;
  }
  return text.length;
}

/**
 * Matches square brackets that are common in prose: citations (`[1]`, `[2, 3]`), checkboxes (`[ ]`) and links (`[2024
 * report](…)`).
 */
const PROSE_BRACKETS = /^\[(?![^]*["'“[{])/;

/**
 * Returns where a possible JSON value appears in the LLM response, for example on its own line or inside a sentence.
 * Returns undefined for ordinary text in brackets, such as the citation `[1]`.
 */
function positionOf(
  text: string,
  answerStart: number,
  firstLineEnd: number,
  start: number,
  end: number,
): Candidate['position'] | undefined {
  let previous = start - 1;
  while (previous >= answerStart && /[ \t`*]/.test(text.charAt(previous))) previous -= 1;
  const startsLine = previous < answerStart || /[\r\n>]/.test(text.charAt(previous));
  const isAnnounced = text.charAt(previous) === ':';
  if (PROSE_BRACKETS.test(text.slice(start, end))) {
    const endsLine = /^[ \t`*]*(?:[\r\n<]|$)/.test(text.slice(end, end + 80));
    if (!startsLine || !endsLine) return undefined;
    // A list of numbers, such as `[1, 2]`, could be a citation. Accept it as the task list only at the start of the
    // response, or after a line that ends with a colon.
    const before = text.slice(answerStart, start).trimEnd();
    const isPlan = before === '' || before.endsWith(':') || !/\d/.test(text.slice(start, end));
    return isPlan ? 'block' : undefined;
  }
  if (startsLine) return 'block';
  // Only a colon on the first line counts as introducing the task list. On later lines, JSON after a colon is more
  // likely a YAML or Markdown property, such as `tags: ["a"]`.
  return isAnnounced && start <= firstLineEnd ? 'announced' : 'inline';
}
