import { canonicalize } from 'json-canonicalize';
import { z } from 'zod/v4';

import { type Json, type JsonObject, isObject, sha256 } from '../core/json';
import { describeIssue } from '../core/validation';
import { cleanText, isBlank, textIn } from '../core/values/text';
import { asNumber } from '../core/values/numbers';
import { secondsToMs, utcTimeIn } from '../core/values/dates';

/** Not `z.record()`, which rejects objects with a field `constructor`. */
const record = z.custom<JsonObject>(isObject, 'is not a JSON object');

/** Longest idempotency key, in characters. */
export const MAX_KEY = 512;

const count = z.number().int().nonnegative();

/** Deepest nesting of lists and objects. Much deeper data overflows the stack of code that copies it, n8n included. */
export const MAX_LEVELS = 100;
const PROTO = 'has a field "__proto__"';

/**
 * The first problem that makes a value unsafe to copy: it is nested too deeply, or has a field `__proto__`, which would
 * give the copy unchecked inherited fields.
 *
 * @param protoField `__proto__`, or undefined to look at the depth alone
 */
function findProblem(
  value: object,
  protoField: string | undefined,
  levels: number,
): string | undefined {
  if (levels === 0) return `is nested more than ${MAX_LEVELS} levels deep`;
  for (const name in value) {
    if (name === protoField) return PROTO;
    const part: unknown = (value as Record<string, unknown>)[name];
    const problem =
      typeof part === 'object' && part ? findProblem(part, protoField, levels - 1) : undefined;
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Whether a value is nested too deeply to be copied. */
export function isDeep(value: unknown): boolean {
  const isContainer = typeof value === 'object' && value !== null;
  return isContainer && findProblem(value, undefined, MAX_LEVELS) !== undefined;
}

const fields = z.looseObject({
  task_id: z.string().min(1).max(512),
  intent: z.string().min(1).max(255),
  ref: z.string().min(1).max(2048).nullish(),
  tenant: z.string().min(1).max(255).nullish(),
  group_id: z.string().min(1).max(255).nullish(),
  /** ISO 8601 time. A task that arrives later is dead-lettered without a run. */
  deadline: z.iso
    .datetime({ offset: true, error: 'is not a timestamp such as 2030-01-31T12:00:00Z' })
    .nullish(),
  estimate: z
    .looseObject({
      requests: count.optional(),
      input_tokens: count.optional(),
      output_tokens: count.optional(),
    })
    .nullish(),
  data: record.nullish(),
  /** Names the stored `data` that was too large for the message. The trigger loads it before the run. */
  data_claim: z.string().min(1).max(255).nullish(),
  idempotency_key: z.string().min(1).max(MAX_KEY).nullish(),
});

/**
 * The message that carries a task. Only `task_id` and `intent` are required, so that any producer in any language
 * can publish; unknown fields pass through untouched.
 */
export const referenceSchema = fields.check(({ value, issues }) => {
  // zod copied the top level: a field `__proto__` became the prototype of the copy.
  const isPlain = Object.getPrototypeOf(value) === Object.prototype;
  const message = isPlain ? findProblem(value, '__proto__', MAX_LEVELS) : PROTO;
  if (message !== undefined) issues.push({ code: 'custom', message, input: value });
});

export type Reference = z.infer<typeof fields>;

/** Reads the JSON of a message as a task. What other programs usually write differently is accepted as well. */
export function readReference(json: unknown): z.ZodSafeParseResult<Reference> {
  const result = referenceSchema.safeParse(json, { error: describeIssue });
  // Only after a failure, so that it costs nothing for all others.
  return result.success || !isObject(json)
    ? result
    : referenceSchema.safeParse(normalize(json), { error: describeIssue });
}

/** All fields of a task that people may write. */
export const TASK_FIELDS = Object.keys(fields.shape).filter((name) => name !== 'data_claim');

const NAMES = ['task_id', 'intent', 'ref', 'tenant', 'group_id', 'idempotency_key'];

/** Numbers as names become text, empty names count as missing, counts become numbers, and times ISO 8601. */
export function normalize(json: JsonObject): JsonObject {
  const changed: unknown[][] = NAMES.flatMap((name) => {
    const value = json[name];
    return typeof value === 'number' || value === '' ? [[name, String(value) || undefined]] : [];
  });
  const deadline = isBlank(json.deadline) ? undefined : toIsoTime(json.deadline);
  if (isObject(json.estimate)) changed.push(['estimate', withCounts(json.estimate)]);
  return { ...json, ...Object.fromEntries(changed), deadline } as JsonObject;
}

const COUNTS = ['requests', 'input_tokens', 'output_tokens'];

/** An estimate with numbers for the counts that were written as text. */
export function withCounts(estimate: unknown): unknown {
  if (!isObject(estimate)) return estimate;
  const texts = COUNTS.filter((name) => typeof estimate[name] === 'string');
  return {
    ...estimate,
    ...Object.fromEntries(texts.map((name) => [name, asNumber(estimate[name])])),
  };
}

/**
 * The task without stray spaces in its tenant and intent; the same object if it has none. Compute the fingerprint first:
 * releases up to 1.1 stored that of the names as they were sent, and another fingerprint would count as a reused key.
 */
export function withCleanNames(reference: Reference): Reference {
  const intent = cleanText(reference.intent) || reference.intent;
  const tenant = reference.tenant && textIn(reference.tenant);
  if (intent === reference.intent && tenant === reference.tenant) return reference;
  return { ...reference, intent, tenant };
}

/** Times without a zone are in UTC. Numbers are seconds or milliseconds since 1970. */
function toIsoTime(time: Json | undefined): Json | undefined {
  if (typeof time === 'number') return new Date(secondsToMs(time) ?? NaN).toJSON() ?? time;
  return utcTimeIn(time) ?? time;
}

/** Whether a time is none that anybody means, such as a number of seconds from now that was read as a time of 1970. */
export const isTooEarly = (time: string): boolean => Date.parse(time) < Date.UTC(2000);

/** Two tasks are the same work when these fields are equal; `task_id`, deadline and estimate do not matter. */
export type Identity = Pick<Reference, 'intent' | 'ref' | 'tenant' | 'group_id' | 'data'>;

/**
 * SHA-256 over the canonical JSON (RFC 8785) of intent, ref, tenant, group_id and data, as 64 hex digits. Absent and
 * null fields are left out, so that `"ref": null` and no `ref` mean the same task. Compute it before data is replaced
 * by a claim: the claim has a random name, which would make every message another task.
 */
export function fingerprint(identity: Identity): string {
  const { intent, ref, tenant, group_id, data } = identity;
  const texts = {
    group_id: group_id ?? undefined,
    intent,
    ref: ref ?? undefined,
    tenant: tenant ?? undefined,
  };
  // For strings under sorted names JSON.stringify gives the canonical form too, four times as fast (measured).
  if (data == null) return sha256(JSON.stringify(texts));
  return sha256(canonicalize({ ...texts, data }));
}

/** Where a task was before it was handed off. */
const hopSchema = z.object({
  queue: z.string(),
  intent: z.string(),
  /** ISO time of the hand-off. */
  at: z.string(),
  note: z.string().optional(),
});

export type Hop = z.infer<typeof hopSchema>;

/**
 * Reads the header `x-swarm-hops`. Undefined when it is absent or invalid: an invalid header must not keep a task from
 * running.
 */
export function readHops(header: unknown): readonly Hop[] | undefined {
  if (typeof header !== 'string') return undefined;
  try {
    return z.array(hopSchema).parse(JSON.parse(header));
  } catch {
    return undefined;
  }
}
