import type { LiveToken } from '../domain/task';
import { WIRE_VERSION } from '../domain/names';
import { encodeToken } from '../messages/signature';
import { readToken } from '../tasks/token';

/*
 * Replaces the values in a prompt that necessarily differ between the attempts of a task. A value that is not recognised
 * only costs another request, whereas masking a user's data would serve a wrong response. Every pattern here runs in
 * linear time, because anybody whose text reaches a prompt controls the input.
 */

/** The attempt that makes an LLM request. */
export interface CurrentAttempt {
  readonly token: LiveToken;
  /** When its execution started by the host's clock, ms since 1970. */
  readonly startedAt?: number | undefined;
  /** IANA name of the zone in which times without an offset are written. UTC by default. */
  readonly timeZone?: string | undefined;
  /** `swarm.traceparent` of its item. */
  readonly traceparent?: string | undefined;
}

/** Starts a placeholder. It is doubled wherever the text has it, so that no text can imitate a placeholder. */
const MARK = '\0';

/** The `swarm` object ends within this many characters after its token, unless it has many hops. */
const MAX_SWARM_LENGTH = 20_000;
/** A token at the start of a text: base64url, optionally followed by a signature. */
const TOKEN = /^[\w-]+(?:\.[\w-]+\.[\w-]{43})?/;
/** The name in front of a token, in JSON that may be indented or nested in a JSON string. */
const DELIVERY_FIELD = /"delivery\\*": ?\\*"$/;
/** The fields of `swarm` that change with each attempt. All others are compared. */
const ATTEMPT_FIELDS = [
  /("attempt\\*": ?)\d+/,
  /("last_attempt\\*": ?)(?:true|false)/,
  /("redelivered\\*": ?)(?:true|false)/,
  /("traceparent\\*": ?\\*")[\da-f-]{55}/,
];

/** A date with a time, as `$now` and most formats write it, or ms since 1970 that are not part of a name or path. */
const TIME =
  /\b(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(\.\d{1,9})?)?(?: ?(Z|[+-]\d\d:?\d\d))?|(?<![^\s(:"'])\d{13}(?![\w/-]|\.\w)/g;

/** Masks the texts of one request. */
export class AttemptValues {
  /** Masked values that may serve as identifiers. A response that quotes one is of no use to another attempt. */
  readonly identifiers = new Set<string>();
  /** What all tokens of this task start with. */
  private readonly tokenPrefix: string;
  private readonly startedAt: number;
  private zoneOffset: string | undefined;

  /** @param now ms since 1970 */
  constructor(
    private readonly attempt: CurrentAttempt,
    private readonly now: number,
  ) {
    const { queueId, key, fence } = attempt.token;
    // The last characters of the base64 text also depend on the fields that follow in a token.
    this.tokenPrefix = encodeToken([WIRE_VERSION, queueId, key]).slice(0, -4);
    // A fence is the time of its lease in µs, by the clock of Redis, which may be ahead of the host's.
    this.startedAt = Math.min(Math.floor(fence / 1000), attempt.startedAt ?? Infinity);
  }

  /** Masks the delivery tokens of all attempts of this task, and the changing fields of the `swarm` objects around them. */
  mask(text: string): string {
    const escaped = text.replaceAll(MARK, MARK + MARK);
    const parts: string[] = [];
    let from = 0;
    for (const { index, token } of tokensIn(escaped, this.tokenPrefix)) {
      if (!this.isOwn(token)) continue;
      this.identifiers.add(token);
      parts.push(escaped.slice(from, index));
      from = index + token.length;
    }
    parts.push(escaped.slice(from));
    const masked = parts
      .map((part, at) =>
        DELIVERY_FIELD.test(parts[at - 1]?.slice(-100) ?? '') ? maskRestOfSwarm(part) : part,
      )
      .join(`${MARK}d`);
    const { traceparent } = this.attempt;
    return traceparent ? masked.replaceAll(traceparent, `${MARK}v`) : masked;
  }

  /** Also masks the current time, which is any time since this attempt began. An earlier time is data. */
  maskWithTime(text: string): string {
    return this.mask(text).replace(TIME, (time: string, ...groups: (string | undefined)[]) => {
      const [date, minutes, seconds = '', fraction, offset] = groups;
      const at = date
        ? Date.parse(`${date}T${minutes}${seconds}${offset ?? this.offsetOfZone()}`)
        : Number(time);
      const precisionMs = !date || fraction ? 1 : seconds ? 1000 : 60_000;
      if (!(at + precisionMs > this.startedAt && at <= this.now)) return time;
      if (!date) this.identifiers.add(time);
      return `${MARK}t`;
    });
  }

  private isOwn(text: string): boolean {
    const { queueId, key, fingerprint } = this.attempt.token;
    try {
      const found = readToken(text);
      return (
        !found.test &&
        found.queueId === queueId &&
        found.key === key &&
        found.fingerprint === fingerprint
      );
    } catch {
      return false;
    }
  }

  /** Such as `+02:00`. */
  private offsetOfZone(): string {
    const { timeZone = 'UTC' } = this.attempt;
    this.zoneOffset ??= new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' })
      .format(this.now)
      .replace(/^.*GMT/, '');
    return this.zoneOffset || 'Z';
  }
}

function* tokensIn(text: string, prefix: string): Generator<{ index: number; token: string }> {
  for (let index = text.indexOf(prefix); index >= 0;) {
    const [token = prefix] = TOKEN.exec(text.slice(index)) ?? [];
    yield { index, token };
    index = text.indexOf(prefix, index + token.length);
  }
}

/** @param text what follows the token in a `swarm` object, up to the next token */
function maskRestOfSwarm(text: string): string {
  let depth = 1;
  for (const { index, 0: brace } of text.slice(0, MAX_SWARM_LENGTH).matchAll(/[{}]/g)) {
    depth += brace === '{' ? 1 : -1;
    if (depth > 0) continue;
    // Only the first match of each field: a sender's headers come later, and may have the same names.
    const swarm = ATTEMPT_FIELDS.reduce(
      (masked, field) => masked.replace(field, `$1${MARK}v`),
      text.slice(0, index),
    );
    return swarm + text.slice(index);
  }
  return text;
}
