import { RULES } from './rules';

/*
 * Services quote the values that they reject: `invalid input syntax for type integer: "The page shows HTTP 404"`. The
 * quoted words must not decide how the error is retried. A task may also share words with a service's own message, so
 * only these count as a quotation:
 *
 * - a passage in quotation marks that has three consecutive words of the data, or no other words
 * - a whole value of three or more words, or its beginning if the error's own words precede it
 * - a shorter value that is set off by punctuation, or that would match a rule by itself. "low" is no quotation in "Your
 *   balance is too low to continue".
 */

/** How much data is compared, in characters. Indexing it takes about 50 ms. */
const MAX_CHARS = 500_000;
/** Longer values are no error codes. */
const MAX_FIELD = 100;

/** Captures a word. HTML entities match without a capture, so that the "amp" of `&amp;` does not count as a word. */
const WORD = /&#?\w{1,8};|([\p{L}\p{N}]+)/gu;
const QUOTED = /(?<![\p{L}\p{N}])(["'`“‘«])([^"'`“”‘’«»]+)/gu;
/** Stands for the beginning or end of a value. */
const EDGE = '|';
const OMITTED = '…';

interface Word {
  readonly text: string;
  readonly start: number;
  readonly end: number;
}

type Term = Word | typeof EDGE | undefined;

/** A text may be a response body that was encoded as JSON, once or several times. */
const unescape = (text: string): string =>
  text.replace(/(?<!\\)\\+(?:u([\da-f]{4})|[nrt])/gi, (_, hex?: string) =>
    hex ? String.fromCharCode(parseInt(hex, 16)) : ' ',
  );

const wordsOf = (text: string): Word[] =>
  [...text.matchAll(WORD)].flatMap(({ 1: word, index: start }) =>
    word ? { text: word, start, end: start + word.length } : [],
  );

/** The data that a task has worked with, indexed so that it can be recognised in an error. */
export class TaskData {
  private readonly words = new Set<string>();
  /** Every three consecutive words of a value, counting its edges. */
  private readonly triples = new Set<string>();
  /** The values that have two words. */
  private readonly pairs = new Set<string>();
  /** The name and value of every short field. */
  private readonly fields = new Set<string>();

  /** @param roots JSON values, the most relevant first */
  constructor(roots: Iterable<unknown> = []) {
    const seen = new Set<unknown>();
    let left = MAX_CHARS;
    for (const root of roots) {
      const entries: [string, unknown][] = [['', root]];
      for (const [name, value] of entries) {
        if (left <= 0) return;
        left -= 1;
        if (isShort(value)) this.fields.add(`${name} ${value}`);
        if (seen.has(value)) continue;
        seen.add(value);
        if (typeof value === 'string') {
          this.add(value.slice(0, left));
          left -= value.length;
        } else if (typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)) {
          for (const entry of Object.entries(value)) entries.push(entry);
        }
      }
    }
  }

  hasWord(word: string): boolean {
    return this.words.has(word);
  }

  /** Whether the data has a field with this name and value, as it does if a response echoes a record. */
  hasField(name: string, value: unknown): boolean {
    return isShort(value) && this.fields.has(`${name} ${value}`);
  }

  /** Replaces each quotation of the data in an error's text with an ellipsis. */
  withoutQuotations(given: string): string {
    if (this.words.size === 0) return given;
    const text = unescape(given);
    const words = wordsOf(text);
    let [kept, from] = ['', 0];
    for (let at = 0; at < words.length; at += 1) {
      const last = this.endOfLongValue(words, at) ?? this.endOfShortValue(text, words, at);
      if (last === undefined) continue;
      const [start, end = text.length] = [words[at]?.start, words[last]?.end];
      at = last;
      // Numbers alone classify nothing, and coincide too easily with a part of a reply code or a time.
      if (!/\p{L}{2}/u.test(text.slice(start, end))) continue;
      kept += text.slice(from, start) + OMITTED;
      from = end;
    }
    return (kept + text.slice(from)).replace(QUOTED, (whole, mark: string, passage: string) =>
      this.hasPassage(passage) ? mark + OMITTED : whole,
    );
  }

  private add(value: string): void {
    const words = wordsOf(unescape(value)).map(({ text }) => text);
    const padded = [EDGE, ...words, EDGE];
    words.forEach((word, at) => {
      this.words.add(word);
      this.triples.add(`${padded[at]} ${word} ${padded[at + 2]}`);
    });
    if (words.length === 2) this.pairs.add(words.join(' '));
  }

  private has(...triple: Term[]): boolean {
    return this.triples.has(triple.map((one) => (one === EDGE ? one : one?.text)).join(' '));
  }

  /** If the word at `first` begins a quotation of three or more words, returns the index of its last word. */
  private endOfLongValue(words: readonly Word[], first: number): number | undefined {
    if (!this.has(EDGE, words[first], words[first + 1])) return undefined;
    let last = first + 1;
    while (this.has(words[last - 1], words[last], words[last + 1])) last += 1;
    const isWhole = this.has(words[last - 1], words[last], EDGE);
    return last - first >= 2 && (isWhole || first > 0) ? last : undefined;
  }

  private endOfShortValue(text: string, words: readonly Word[], first: number): number | undefined {
    const isSetOff = (after: number): boolean => {
      const [left, right] = [words[after], words[after + 1]];
      return !left || !right || /[^ _-]/.test(text.slice(left.end, right.start));
    };
    const [word = '', pair] = [
      words[first]?.text,
      `${words[first]?.text} ${words[first + 1]?.text}`,
    ];
    const isPair = this.pairs.has(pair);
    if (isPair && (isSetOff(first - 1) || isSetOff(first + 1) || isTelling(pair))) return first + 1;
    if (!this.has(EDGE, words[first], EDGE)) return undefined;
    return (isSetOff(first - 1) && isSetOff(first)) || isTelling(word) ? first : undefined;
  }

  private hasPassage(passage: string): boolean {
    const words = wordsOf(passage);
    const padded: Term[] = [EDGE, ...words, EDGE];
    if (words.some((_, at) => this.has(...padded.slice(at, at + 3)))) return true;
    const known = words.map(({ text }) => this.words.has(text));
    // A short excerpt may begin and end within a word.
    const isExcerpt = known.filter(Boolean).length >= 2 && known.slice(1, -1).every(Boolean);
    return isExcerpt || (known.length === 1 && known.every(Boolean));
  }
}

const isShort = (value: unknown): value is string | number =>
  typeof value === 'number' || (typeof value === 'string' && value.length <= MAX_FIELD);

const isTelling = (value: string): boolean => RULES.some(({ text }) => text?.test(value));
