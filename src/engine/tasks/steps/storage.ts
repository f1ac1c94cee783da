import { jsonIn } from '../../../base/core/json';
import { DAY_MS } from '../../../base/core/time';
import type { LiveToken, TaskName } from '../../../base/domain/task';
import type { EarlierAttempt, Gap, ReplayStart } from '../../../base/failures/startingPoint';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { earlierAttemptsIn } from '../records/historyEntries';
import { attemptsSince, defaultReplayStart, type StepSummary } from './summary';

/*
 * A task's journal is one Redis hash. It belongs to the task whose record names it in the field `steps`.
 *
 * | field | value |
 * |---|---|
 * | `1`, `2`, … | the sealed segments, each with the changes since the one before |
 * | `count`, `bytes` | their number and total size |
 * | `writer` | the fencing token of the attempt that has written them |
 * | `claim` | `<fencing token> <count of claims>` of the attempt that has last started or finished a write |
 * | `gap` | a `Gap`, if the segments lack steps |
 * | `summary` | the `StepSummary` as JSON |
 * | `dead_id`, `history` | the task's dead letter, and its attempts until then. The journal can outlast the task's record |
 * | `replay` | the `ReplayStart` that a user has chosen for that dead letter |
 */

/** The minimum TTL after a write. A retry or a hold extends it with the task's record. */
const KEEP_MS = DAY_MS;

/** The fields that are not encrypted. */
export interface JournalFacts {
  readonly summary: StepSummary | undefined;
  readonly gap: Gap | undefined;
  readonly writer: number;
  readonly deadId: string | undefined;
  /** The attempts from the writer's to the dead letter. */
  readonly attempts: readonly EarlierAttempt[];
  /** Where a replay starts. Undefined unless the task was dead-lettered, and no attempt has used the journal since. */
  readonly replay: ReplayStart | undefined;
  /** Whether `replay` is a user's choice, or the default. */
  readonly isReplayChosen: boolean | undefined;
}

export interface StoredJournal extends JournalFacts {
  readonly segments: readonly (Buffer | undefined)[];
  readonly claim: string;
}

const FACTS = ['summary', 'gap', 'writer', 'dead_id', 'history', 'replay'] as const;

function factsIn(read: (field: (typeof FACTS)[number]) => string | undefined): JournalFacts {
  const summary = jsonIn(read('summary') ?? '') as StepSummary | undefined;
  const [writer, deadId] = [Number(read('writer')), read('dead_id')];
  const attempts = attemptsSince(earlierAttemptsIn(read('history')), writer);
  const chosen = read('replay') as ReplayStart | undefined;
  const replay =
    deadId === undefined ? undefined : (chosen ?? defaultReplayStart(summary, attempts));
  return {
    summary,
    gap: read('gap') as Gap | undefined,
    writer,
    deadId,
    attempts,
    replay,
    isReplayChosen: replay && chosen !== undefined,
  };
}

export async function readJournalFacts(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<JournalFacts> {
  const values = await redis.ask((client) =>
    client.hmget(redis.keys.steps(queueId, key), ...FACTS),
  );
  return factsIn((field) => values[FACTS.indexOf(field)] ?? undefined);
}

/** Reads a journal without checking whom it belongs to. Returns undefined if there is none. */
export async function readJournal(
  redis: RedisClient,
  { queueId, key }: TaskName,
): Promise<StoredJournal | undefined> {
  const fields = await redis.ask((client) => client.hgetallBuffer(redis.keys.steps(queueId, key)));
  const read = (field: string) => fields[field]?.toString();
  if (!fields.count) return undefined;
  return {
    ...factsIn(read),
    segments: Array.from({ length: Number(read('count')) }, (_none, at) => fields[at + 1]),
    claim: read('claim') ?? '',
  };
}

export interface Append {
  readonly segment: Buffer;
  /** Whether the segment has all steps, and replaces the others. */
  readonly isWhole: boolean;
  /** Whether the attempt is about to start a write, or has finished one. */
  readonly claims: boolean;
  /** The `claim` that the attempt found when it read the journal. */
  readonly seenClaim: string;
  readonly gap: Gap | undefined;
  readonly summary: StepSummary | undefined;
}

/** See `appendSteps.lua`. */
export type AppendVerdict = 'stored' | 'resend' | 'ignored' | 'ended' | 'superseded';

export function appendSteps(
  redis: RedisClient,
  { queueId, key, fence, fingerprint }: LiveToken,
  { summary, ...append }: Append,
): Promise<[verdict: AppendVerdict, bytes?: number]> {
  const keys = { task: redis.keys.task(queueId, key), steps: redis.keys.steps(queueId, key) };
  const args = { ...append, fence, fingerprint, summary: summary && JSON.stringify(summary) };
  return appendScript.run(redis, keys, args);
}

const appendScript = luaScript(__dirname, 'appendSteps', {
  keys: { task: lua.key, steps: lua.key },
  args: {
    fence: lua.numeral,
    fingerprint: lua.text,
    segment: lua.bytes,
    isWhole: lua.flag,
    claims: lua.flag,
    seenClaim: lua.text,
    gap: lua.optional(lua.text),
    summary: lua.optional(lua.text),
  },
  constants: { KEEP_MS },
  reply: lua.reply<[verdict: AppendVerdict, bytes?: number]>(),
});

/**
 * Records what a user has chosen for the journal of a dead letter. Idempotent.
 *
 * @param choice undefined for a replay with the default start
 */
export async function decideOnJournal(
  redis: RedisClient,
  { queueId, key }: TaskName,
  deadId: string,
  choice: ReplayStart | 'discard' | undefined,
): Promise<void> {
  const keys = {
    task: redis.keys.task(queueId, key),
    steps: redis.keys.steps(queueId, key),
    responses: redis.keys.answers(queueId, key),
  };
  await decideScript.run(redis, keys, { deadId, choice });
}

const decideScript = luaScript(__dirname, 'decideOnJournal', {
  keys: { task: lua.key, steps: lua.key, responses: lua.key },
  args: { deadId: lua.text, choice: lua.optional(lua.choice<ReplayStart | 'discard'>()) },
  constants: { KEEP_MS },
  reply: lua.reply<0 | 1>(),
});
