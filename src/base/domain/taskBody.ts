import { canonicalize } from 'json-canonicalize';
import { z } from 'zod/v4';

import { findProblem, MAX_LEVELS, PROTO } from '../core/depth';
import { type Json, type JsonObject, isObject } from '../core/json';
import { sha256 } from '../core/sha256';
import { describeIssue, timestamp } from '../core/validation';
import { cleanText, isBlank, textIn } from '../core/values/text';
import { asNumber } from '../core/values/numbers';
import { secondsToMs, utcTimeIn } from '../core/values/dates';

/** Accepts any JSON object. `z.record()` is unsuitable, because it rejects objects that have a `constructor` field. */
const record = z.custom<JsonObject>(isObject, 'is not a JSON object');

/** Maximum length of an idempotency key, in characters. */
export const MAX_KEY = 512;

const count = z.number().int().nonnegative();

/** What a message says about its task's files. Their names and contents are in the payloads. */
const filesSchema = z.object({
  claims: z.array(z.string().max(255)),
  count,
  bytes: count,
  /** The hash of all files, from `digestOfFiles`. */
  sha256: z.string().max(64),
  /** Only on the wire: see `NEEDS_FILES`. */
  data_claim: z.string().min(1).max(255).nullish(),
});

/**
 * The `data_claim` of every message with files. A release that knows no files cannot load it, and so dead-letters the
 * task instead of running it without them. The real `data_claim` travels inside `agent_swarm_files`.
 *
 * @compat 1.3.0 data
 */
export const NEEDS_FILES = 'claim:files-need-agent-swarm-1.4-or-later';

const fields = z.looseObject({
  task_id: z.string().min(1).max(512),
  intent: z.string().min(1).max(255),
  ref: z.string().min(1).max(2048).nullish(),
  tenant: z.string().min(1).max(255).nullish(),
  group_id: z.string().min(1).max(255).nullish(),
  /** An ISO 8601 time. A task delivered after this time is dead-lettered without running. */
  deadline: timestamp('is not a timestamp such as 2030-01-31T12:00:00Z').nullish(),
  estimate: z
    .looseObject({
      requests: count.optional(),
      input_tokens: count.optional(),
      output_tokens: count.optional(),
    })
    .nullish(),
  data: record.nullish(),
  /**
   * A reference to `data` that was stored in Redis because it was too large for the message. The trigger loads it
   * before the run.
   */
  data_claim: z.string().min(1).max(255).nullish(),
  idempotency_key: z.string().min(1).max(MAX_KEY).nullish(),
  agent_swarm_files: filesSchema.optional(),
});

/**
 * The message that carries a task. Only `task_id` and `intent` are required, so that any producer in any language
 * can publish; unknown fields pass through untouched.
 */
export const taskBodySchema = z
  // zod silently drops a top-level `__proto__` field when it copies the object.
  .custom((value) => !isObject(value) || !Object.hasOwn(value, '__proto__'), PROTO)
  .pipe(fields)
  .check(({ value, issues }) => {
    const message = findProblem(value, '__proto__', MAX_LEVELS);
    if (message !== undefined) issues.push({ code: 'custom', message, input: value });
  });

export type TaskBody = z.infer<typeof fields>;

/** Validates a parsed message body as a task, tolerating common variations such as numeric IDs: see `normalize`. */
export function readTaskBody(json: unknown): z.ZodSafeParseResult<TaskBody> {
  const result = taskBodySchema.safeParse(json, { error: describeIssue });
  // Normalise only after strict parsing has failed, so that well-formed messages stay on the fast path.
  return result.success || !isObject(json)
    ? result
    : taskBodySchema.safeParse(normalize(json), { error: describeIssue });
}

/** Returns a task's message body as JSON. */
export function writeTaskBody(reference: TaskBody): string {
  const { agent_swarm_files: files, data_claim } = reference;
  if (!files) return JSON.stringify(reference);
  const marked = { data_claim: NEEDS_FILES, agent_swarm_files: { ...files, data_claim } };
  return JSON.stringify({ ...reference, ...marked });
}

/** Undoes the marking that `writeTaskBody` gives a task with files. */
export function withOwnDataClaim(body: TaskBody): TaskBody {
  if (!body.agent_swarm_files || body.data_claim !== NEEDS_FILES) return body;
  const { data_claim, ...files } = body.agent_swarm_files;
  return { ...body, data_claim, agent_swarm_files: files };
}

/** The task fields that users may set. */
export const TASK_FIELDS = Object.keys(fields.shape).filter(
  (name) => name !== 'data_claim' && name !== 'agent_swarm_files',
);

const NAMES = ['task_id', 'intent', 'ref', 'tenant', 'group_id', 'idempotency_key'];

/**
 * Coerces common variations in a task: numeric IDs and names become strings, empty names are dropped, `estimate` counts
 * become numbers, and the deadline becomes ISO 8601.
 */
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

/** Converts the numeric strings in an `estimate` object to numbers. */
export function withCounts(estimate: unknown): unknown {
  if (!isObject(estimate)) return estimate;
  const texts = COUNTS.filter((name) => typeof estimate[name] === 'string');
  return {
    ...estimate,
    ...Object.fromEntries(texts.map((name) => [name, asNumber(estimate[name])])),
  };
}

/**
 * Trims stray spaces from a task's tenant and intent. Returns the same object if there are none.
 *
 * Compute the task's content hash (`fingerprint`) before trimming. Releases up to 1.1 hashed the untrimmed values, and
 * duplicates are detected only if the hashes match.
 *
 * @compat 1.1.0 data
 */
export function withCleanNames(reference: TaskBody): TaskBody {
  const intent = cleanText(reference.intent) || reference.intent;
  const tenant = reference.tenant && textIn(reference.tenant);
  if (intent === reference.intent && tenant === reference.tenant) return reference;
  return { ...reference, intent, tenant };
}

/** Converts a time to ISO 8601. A number is Unix time in seconds or ms, and a string without a time zone is UTC. */
function toIsoTime(time: Json | undefined): Json | undefined {
  if (typeof time === 'number') return new Date(secondsToMs(time) ?? NaN).toJSON() ?? time;
  return utcTimeIn(time) ?? time;
}

/** Whether a time is implausibly early, as when a delay in seconds is interpreted as a Unix time in 1970. */
export const isTooEarly = (time: string): boolean => Date.parse(time) < Date.UTC(2000);

/** Two tasks are the same work when these fields are equal; `task_id`, deadline and estimate do not matter. */
export type Identity = Pick<
  TaskBody,
  'intent' | 'ref' | 'tenant' | 'group_id' | 'data' | 'agent_swarm_files'
>;

/**
 * Returns the hex SHA-256 of the canonical JSON (RFC 8785) of intent, ref, tenant, group_id, data and the files' digest. Null fields are
 * omitted, so `"ref": null` and a missing `ref` give the same hash. Compute it before large data is replaced by a
 * payload reference: references are random, so duplicates would get different fingerprints.
 */
export function fingerprint(identity: Identity): string {
  const { intent, ref, tenant, group_id, data } = identity;
  const texts = {
    files: identity.agent_swarm_files?.sha256,
    group_id: group_id ?? undefined,
    intent,
    ref: ref ?? undefined,
    tenant: tenant ?? undefined,
  };
  // Fast path: with sorted keys and only string values, `JSON.stringify` is already canonical, and four times as fast
  // (measured).
  if (data == null) return sha256(JSON.stringify(texts));
  return sha256(canonicalize({ ...texts, data }));
}

/**
 * Records one use of the Hand Off operation, which passes a task to another queue. Holds the task's previous queue and
 * intent.
 */
const hopSchema = z.object({
  queue: z.string(),
  intent: z.string(),
  /** When the task was passed to the next queue, as ISO 8601. */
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
