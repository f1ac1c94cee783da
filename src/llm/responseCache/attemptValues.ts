import { DAY_MS } from '../../base/core/time';
import type { LiveToken } from '../../base/domain/task';
import { WIRE_VERSION } from '../../base/domain/names';
import { encodeToken } from '../../base/messages/signature';
import { handleOf, readToken } from '../../base/redis/deliveryToken';

/*
 * Masks the values in a prompt that always differ between a task's attempts, such as the attempt number, so that a
 * retry can hit the response cache. Masking is conservative: a missed value only causes a cache miss, whereas masking
 * user data would serve a wrong response. All patterns run in linear time, because prompts contain untrusted text.
 */

/** The task attempt on whose behalf an LLM request is made. */
export interface CurrentAttempt {
  readonly token: LiveToken;
  /** When the attempt's execution started, as Unix time in ms by this host's clock. */
  readonly startedAt?: number | undefined;
  /** The IANA time zone assumed for timestamps without an offset. Defaults to UTC. */
  readonly timeZone?: string | undefined;
  /** The `swarm.traceparent` value in the attempt's trigger item. */
  readonly traceparent?: string | undefined;
}

/**
 * The first character of every placeholder. It is escaped by doubling, so that input text cannot imitate a placeholder.
 */
const MARK = '\0';

/**
 * The maximum number of characters to scan for the end of a `swarm` JSON object in a prompt. The scan starts after the
 * object's `delivery` field. Only an object with a very long `hops` list exceeds this limit.
 */
const MAX_SWARM_LENGTH = 20_000;
/** Matches a delivery token at the start of a string: base64url, optionally followed by a signature. */
const TOKEN = /^[\w-]+(?:\.[\w-]+\.[\w-]{43})?/;
/** Matches the `"delivery":` key before a token, in JSON that may be indented or nested in a JSON string. */
const DELIVERY_FIELD = /"delivery\\*": ?\\*"$/;
/**
 * The fields of the trigger item's `swarm` object that change with each attempt. Its other fields stay in the cache
 * key.
 */
const ATTEMPT_FIELDS = [
  /("attempt\\*": ?)\d+/,
  /("last_attempt\\*": ?)(?:true|false)/,
  /("redelivered\\*": ?)(?:true|false)/,
  /("traceparent\\*": ?\\*")[\da-f-]{55}/,
];

/**
 * Matches a timestamp in either of two forms:
 * - a date and time such as `2025-01-31T09:30:00`, as produced by n8n's `$now`
 * - a Unix time in ms, unless it is part of a name or path
 */
const TIME =
  /\b(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(\.\d{1,9})?)?(?: ?(Z|[+-]\d\d:?\d\d))?|(?<![^\s(:"'])\d{13}(?![\w/-]|\.\w)/g;

/** Masks the attempt-specific values in the strings of one LLM request. */
export class AttemptValues {
  /**
   * Values in the prompt that could identify this attempt: delivery tokens, the traceparent and Unix timestamps. A
   * response that quotes any of them must not be reused by another attempt.
   */
  readonly identifiers = new Set<string>();
  /** Whether `maskWithTime` has masked a time. */
  hasMaskedTime = false;
  /** The prefix shared by the delivery tokens of all attempts of this task. */
  private readonly tokenPrefix: string;
  /** What a row has in place of the token. It is the same in all attempts. */
  private readonly handle: string;
  private readonly startedAt: number;
  private zoneOffset: string | undefined;

  /** @param now the current Unix time in ms */
  constructor(
    private readonly attempt: CurrentAttempt,
    private readonly now: number,
  ) {
    const { queueId, key, fence } = attempt.token;
    // Encode the leading fields of the task's delivery token to get its prefix. Drop the last four base64 characters,
    // because in a full token they also depend on the fields that follow.
    this.tokenPrefix = encodeToken([WIRE_VERSION, queueId, key]).slice(0, -4);
    this.handle = handleOf(attempt.token);
    // The attempt began when its lease was acquired (`fence` is that time in µs). That time comes from the Redis clock,
    // which may run ahead of this host's, so use the execution's start if it is earlier.
    this.startedAt = Math.min(Math.floor(fence / 1000), attempt.startedAt ?? Infinity);
  }

  /**
   * Replaces attempt-specific values in a prompt with fixed placeholders. These values are the task's `swarm.delivery`
   * token and neighbouring fields such as `swarm.attempt`.
   */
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
    const withoutTokens = maskSwarms(parts).join(`${MARK}d`);
    const masked = maskSwarms(withoutTokens.split(this.handle)).join(this.handle);
    const { traceparent } = this.attempt;
    if (!traceparent || !escaped.includes(traceparent)) return masked;
    this.identifiers.add(traceparent);
    return masked.replaceAll(traceparent, `${MARK}v`);
  }

  /**
   * Like `mask`, but also masks timestamps between the start of this attempt and now. Other timestamps are treated as
   * user data. The date stays, so that "today" in a response is still the same day.
   */
  maskWithTime(text: string): string {
    return this.mask(text).replace(TIME, (time: string, ...groups: (string | undefined)[]) => {
      const [date, minutes, seconds = '', fraction, offset] = groups;
      const at = date
        ? Date.parse(`${date}T${minutes}${seconds}${offset ?? this.offsetOfZone()}`)
        : Number(time);
      const precisionMs = !date || fraction ? 1 : seconds ? 1000 : 60_000;
      if (!(at + precisionMs > this.startedAt && at <= this.now)) return time;
      if (!date) this.identifiers.add(time);
      this.hasMaskedTime = true;
      return `${MARK}t${date ?? Math.floor(at / DAY_MS)}`;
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

  /** Returns the current UTC offset of the attempt's time zone, such as `+02:00`. */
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

/** @param parts a text, split at the values of `swarm.delivery` */
const maskSwarms = (parts: readonly string[]): string[] =>
  parts.map((part, at) =>
    DELIVERY_FIELD.test(parts[at - 1]?.slice(-100) ?? '') ? maskRestOfSwarm(part) : part,
  );

/**
 * Masks the attempt-specific fields up to the closing brace of a `swarm` object.
 *
 * @param text the text after the object's delivery token, up to the next token
 */
function maskRestOfSwarm(text: string): string {
  let depth = 1;
  for (const { index, 0: brace } of text.slice(0, MAX_SWARM_LENGTH).matchAll(/[{}]/g)) {
    depth += brace === '{' ? 1 : -1;
    if (depth > 0) continue;
    // Mask only the first occurrence of each field. Later in the `swarm` object, the sender's custom headers may use
    // the same names.
    const swarm = ATTEMPT_FIELDS.reduce(
      (masked, field) => masked.replace(field, `$1${MARK}v`),
      text.slice(0, index),
    );
    return swarm + text.slice(index);
  }
  return text;
}
