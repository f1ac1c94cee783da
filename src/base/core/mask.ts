/**
 * Masks secrets in text that is stored or displayed, because more people have access to such text than to credentials.
 *
 * Error messages often quote the input of a server or library, so `mask` hides anything that could be a secret.
 * Progress messages are prose, so `maskProse` hides only what is recognisably a secret.
 *
 * A pattern that scans a long run of characters and then fails is retried from the next position, which takes quadratic
 * time. To avoid that, each pattern matches the whole run, and a `decide` function checks the match. Patterns are regex
 * literals so that lint can analyse them.
 */
import { truncate } from './text';

const MASK = '***';

interface Match {
  /** The text directly before the value, such as `password=`. It is not masked. */
  readonly label: string;
  readonly value: string;
  /** The first few characters after the value. */
  readonly next: string;
  readonly isProse: boolean;
}

interface Rule {
  /**
   * A quick check that lets most text skip a slow pattern. It must be true for every text that the pattern matches, or
   * a secret stays visible.
   */
  readonly mayMatch?: (text: string) => boolean;
  /** Must have two capture groups: the label (such as `password=`) and the value to mask. */
  readonly pattern: RegExp;
  /** Returns true to mask the value, false to keep it, or a string to replace it. By default, every match is masked. */
  readonly decide?: (match: Match) => boolean | string;
}

/** Words that follow "token" or "password" in ordinary sentences. */
const COMMON_WORDS = new Set(
  `accepted authentication authorization budget cannot certificates changed counts credentials denied endpoint exceeded exchange
  expected expired expires failed finished format header identifier incorrect invalid length limits malformed mismatch missing
  pending provided received refresh refreshed rejected request required response revoked scheme should signature supplied
  tokens undefined unknown updated validation verification`.split(/\s+/),
);

/** Strips trailing sentence punctuation. */
const bare = (value: string) => value.replace(/[.:!?)]{1,3}$/, '');
const isCommonWord = (value: string) => COMMON_WORDS.has(bare(value).toLowerCase());

const NAME_PART =
  /^(?:\p{Ll}{0,20}(?:\p{Lu}\p{Ll}{2,19}){0,4}|\p{Lu}{1,12}|[a-zA-Z]?\d{1,10}[a-z]?)$/u;
const UNPRONOUNCEABLE = /[b-df-hj-np-tv-xz]{5}/;

/** Whether a value consists of ordinary words and numbers, such as `information`, `2026-11-03` or `report-q3.pdf`. */
const isName = (value: string) =>
  value
    .split(/[-_./:]/)
    .every((part) => NAME_PART.test(part) && !(part.length > 11 && UNPRONOUNCEABLE.test(part)));

/** The default task ID of a group's child, which errors name: the group's ID, a dot and an index. */
const CHILD_ID = /^[\da-f]{32}\.\d{1,5}\b/;

const EXTENSION = /^\.[a-z][a-z\d]{1,4}\b/;

/**
 * Whether a value looks like a random key, in which about half of the letters are upper case. Hashes use a single case,
 * and names have few capitals.
 */
function looksRandom(value: string): boolean {
  const capitals = value.replace(/[^A-Z]/g, '').length;
  return capitals >= value.length / 4 && /[a-z]/.test(value) && /\d/.test(value);
}

const hasLetterAndDigit = (value: string) => /\d/.test(value) && /[a-z]/i.test(value);

function isCredentialOfScheme({ label, value, isProse }: Match): boolean {
  const scheme = label.trim().toLowerCase();
  if (scheme === 'basic' && /^[ -9;-~]*:[ -~]*$/.test(Buffer.from(value, 'base64').toString())) {
    return true;
  }
  if (scheme === 'digest' && isProse) return false;
  if (scheme === 'basic' || scheme === 'digest') return !isName(value);
  // In "token usage: 1200", the word after "token" is another label, not a secret.
  if (isCommonWord(value) || /^[a-z]+:$/i.test(value)) return false;
  return !isProse || label.startsWith('Bearer') || !isName(value);
}

function isNamedSecret({ label, value, isProse }: Match): boolean {
  if (value.startsWith(MASK)) return false;
  // Always mask forms such as `name=value`. The form `name: value` needs more checks, because it also occurs in
  // ordinary sentences.
  if (!/^[\w -]+:\s/.test(label)) return true;
  if (isCommonWord(value)) return false;
  return !isProse || /^(?:[-_]|pass[wp]|pwd)|key/i.test(label) || !isName(bare(value));
}

const hasAssignment = (text: string) => text.includes(':') || text.includes('=');

const SPACE = 0x20;
const LONG_WORD = 32;

/** Whether the text has `LONG_WORD` consecutive characters without a space. */
function hasLongWord(text: string): boolean {
  // Search each window from its end, so that one space rules out all the characters before it.
  for (let start = 0; start + LONG_WORD <= text.length;) {
    let at = start + LONG_WORD - 1;
    while (at >= start && text.charCodeAt(at) !== SPACE) at -= 1;
    if (at < start) return true;
    start = at + 1;
  }
  return false;
}

/** The rules that detect secrets. Exported so that tests can verify each rule's running time and `mayMatch`. */
export const MASK_RULES: readonly Rule[] = [
  {
    pattern:
      /()(-----BEGIN [A-Z ]{0,20}PRIVATE KEY[^]*?(?:-----END [A-Z ]{0,20}PRIVATE KEY(?: BLOCK)?-----|$))/g,
  },
  // The password in a URL. It may contain @ and /, so the last @ before a space ends it.
  {
    pattern: /((?:https?)?:\/\/[^\s:/]{0,256}:)([^\s"'<>]+)/g,
    mayMatch: hasAssignment,
    decide({ label, value, isProse }) {
      const isPort = isProse && label.startsWith('http') && /^\d{2,5}[/?]/.test(value);
      const end = value.lastIndexOf('@');
      return end > 0 && !isPort && MASK + value.slice(end);
    },
  },
  {
    pattern: /(\bcookie["']?\s{0,20}[:=]\s{0,20}["']?)([^\s"'][^\r\n"']*)/gi,
    mayMatch: hasAssignment,
    decide: ({ value, isProse }) => !isProse || !value.split(/[ ,]/).every(isName),
  },
  {
    pattern:
      /(authorization[\\"']{0,8}\s{0,20}[:=]\s{0,20}[\\"']{0,8}(?:Bearer|Basic|Digest|Token|ApiKey)\s{1,20})([\w.~+/=:-]+)/gi,
    mayMatch: hasAssignment,
  },
  {
    pattern: /(\b(?:Bearer|Basic|Digest|Token|ApiKey)\s{1,20})(?!Bearer\s)([\w.~+/=:-]{6,})/gi,
    decide: isCredentialOfScheme,
  },
  // URL query parameters. "key" and "code" mark a secret here, although they are ordinary words in a sentence.
  {
    pattern:
      /([?&](?:[\w-]{0,30}(?:token|secret|(?:api|access|secret|private|subscription)[-_]?key|pass(?:word|wd|phrase)|authorization|cookie|signature|credential)|auth|pass|pwd|sig|key|code)=)([^\s&"'<>]+)/gi,
  },
  // A secret after a label such as "password", in JSON, a header or a sentence. The label also matches as a suffix, as
  // in MYSQL_PASSWORD, but not inside a word, as in "bypass".
  {
    pattern:
      /((?:(?<![a-z\d])(?:authorization|(?:subscription|private)[-_]?key|pass|pwd)|[-_]?(?:pass(?:word|wd|phrase)|secret(?:[-_]?(?:access[-_]?)?key)?|api[-_ ]?key|token))\\{0,16}["']?\s{0,20}[:=]\s{0,20}(?:\\{0,16}["'])?)(?!(?:Bearer|Basic|Digest|Token|ApiKey) )((?<=")[^\s",;}][^\r\n"]{5,}|[^\s"',;&}]{6,})/gi,
    mayMatch: hasAssignment,
    decide: isNamedSecret,
  },
  // JSON Web Tokens.
  {
    pattern: /()(\beyJ[\w-]+(?:\.[\w.-]{8,})?)/g,
    mayMatch: (text) => text.includes('J'),
    decide: ({ value }) => value.includes('.'),
  },
  // Known prefixes: OpenAI and compatible services, Anthropic, Stripe, Google, Hugging Face, Groq, xAI, Perplexity,
  // Replicate, Fireworks, NVIDIA, Databricks, GitHub, GitLab, Slack, npm, SendGrid and AWS.
  {
    pattern:
      /()(\b(?:(?:sk|pk|rk|whsec)[-_]|AIza|ya29\.|hf_|gsk_|xai-|pplx-|r8_|fw_|nvapi-|dapi|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|npm_|SG\.)[\w.-]{8,})/g,
    mayMatch: (text) => /[-_]|AIza|ya29|dapi|SG\./.test(text),
    // Keep ordinary names that start with a key prefix: pk_customer_id, npm_config_cache, sk-learn-notes.pdf.
    decide: ({ value }) =>
      !isName(value) ||
      !/^(?:pk|rk|fw|hf|npm)[-_](?!live|test)[a-z]+[-_]|\.[a-z]{2,4}\.?$/.test(value),
  },
  { pattern: /()(\b(?:AKIA|ASIA)[A-Z\d]{12,128}\b)/g },
  // The following rules cover API keys with no recognisable prefix (Telegram, Azure, Mistral, Cohere, Together, AWS).
  // They rely on heuristics, because such keys resemble hashes and long IDs.
  {
    pattern: /()((?<!\d)\d{8,10}:[\w-]{30,})/g,
    mayMatch: hasLongWord,
    decide: ({ value }) => !isName(value),
  },
  {
    pattern: /(\b(?:key|secret)(?: is|:)? )([\w/+-]{32,})/gi,
    mayMatch: hasLongWord,
    decide: ({ value }) =>
      looksRandom(value) || (/^[a-z\d]+$/i.test(value) && hasLetterAndDigit(value)),
  },
  {
    pattern: /(\/?)(\b\w{32,})/g,
    mayMatch: hasLongWord,
    decide: ({ label: slash, value, next, isProse }) =>
      !value.includes('_') &&
      !CHILD_ID.test(value + next) &&
      (isProse ? looksRandom(value) && !slash && !EXTENSION.test(next) : hasLetterAndDigit(value)),
  },
  {
    pattern: /()((?<![\w-])[\w-]{40,})/g,
    mayMatch: hasLongWord,
    decide: ({ value, next, isProse }) =>
      !isProse && hasLetterAndDigit(value) && !(EXTENSION.test(next) && isName(value)),
  },
  {
    pattern: /()((?<![\w/+])[\w/+]{40,})/g,
    mayMatch: hasLongWord,
    decide: ({ value, isProse }) =>
      /^[a-z\d/+]{40}$/i.test(value) &&
      (isProse ? looksRandom(value) : [/[a-z]/, /[A-Z]/, /\d/].every((one) => one.test(value))),
  },
];

/** Longer input is truncated before masking, so that a huge error message cannot block the event loop. */
const MAX_CHARACTERS = 20_000;
/**
 * Maximum number of characters dropped from the end of truncated text. The end may be a partial secret that no pattern
 * recognises, such as a URL password without its `@`.
 */
const MAX_FRAGMENT = 1000;

function applyRule({ pattern, decide }: Rule, text: string, isProse: boolean): string {
  return text.replace(pattern, (whole: string, label: string, value: string, at: number) => {
    const next = text.slice(at + whole.length, at + whole.length + 8);
    const verdict = decide?.({ label, value, next, isProse }) ?? true;
    return verdict === false ? whole : label + (verdict === true ? MASK : verdict);
  });
}

function applyRules(text: string, isProse: boolean): string {
  let masked = truncate(text, MAX_CHARACTERS);
  /** The quick check that has just failed. The rules that follow and share it need not repeat it. */
  let failed: Rule['mayMatch'];
  for (const rule of MASK_RULES) {
    const { mayMatch } = rule;
    failed = mayMatch && (mayMatch === failed || !mayMatch(masked)) ? mayMatch : undefined;
    if (failed) continue;
    // Few texts match, and a failing `search` is cheaper than a failing `replace` with a callback.
    if (masked.search(rule.pattern) >= 0) masked = applyRule(rule, masked, isProse);
  }
  if (text.length <= MAX_CHARACTERS) return masked;
  // Truncation may have split a secret, so drop the last word too.
  const wordStart = Math.max(masked.lastIndexOf(' '), masked.lastIndexOf('\n')) + 1;
  return `${truncate(masked, Math.max(wordStart, masked.length - MAX_FRAGMENT))}…`;
}

/**
 * Masks keys, tokens, cookies and passwords in an error message, as well as long IDs, which look like keys. Mask before
 * truncating: a partial secret may not be recognised.
 */
export const mask = (text: string): string => applyRules(text, false);

/** Masks recognisable secrets in prose, such as a progress message. Words, numbers, hashes and file names are kept. */
export const maskProse = (text: string): string => applyRules(text, true);
