import type { LiveToken, TaskName } from '../../../base/domain/task';
import type { EarlierAttempt, StartingPoint } from '../../../base/failures/startingPoint';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { readTask } from '../../../base/redis/taskRecord';
import { continueNumbering } from '../../../llm/responseCache/requestNames';
import { continueOccurrences } from '../../dispatch/occurrences';
import { earlierAttemptsIn } from '../records/historyEntries';
import { isKept, ROOT } from '../steps/step';
import type { StepTree } from '../steps/stepTree';
import { readJournal, type StoredJournal } from '../steps/storage';

/** What Redis knows of the attempts before the current one. */
export interface PastAttempts {
  /** The attempts since the task was sent or replayed, oldest first. */
  readonly attempts: readonly EarlierAttempt[];
  readonly stored: StoredJournal | undefined;
  /** Whether the task had a journal, or may have had one before its replay, and that journal is gone. */
  readonly isLost: boolean;
}

export async function readPastAttempts(
  redis: RedisClient,
  token: LiveToken,
): Promise<PastAttempts> {
  const task = await readTask(redis, token, 'history', 'historyBeforeReplay', 'journalKey');
  const attempts = earlierAttemptsIn(task.history);
  // Without this field, a journal under the task's key is that of an earlier task.
  const stored = task.journalKey === undefined ? undefined : await readJournal(redis, token);
  const hasExpired = attempts.length === 0 && task.historyBeforeReplay === undefined;
  return { attempts, stored, isLost: !stored && (task.journalKey !== undefined || hasExpired) };
}

export interface AttemptStart {
  /** Undefined if every attempt starts at the trigger. The journal is then deleted. */
  readonly start: StartingPoint | undefined;
  /** Whether to delete the cached LLM responses. */
  readonly forgetsResponses: boolean;
  /** Set if the attempt keeps steps. */
  readonly continues?: {
    readonly steps: StepTree;
    /** The fencing token of the attempt that has recorded them. */
    readonly fence: number;
    /** The IDs of the n8n installation and of the new execution. */
    readonly instance: string;
    readonly execution: string;
  };
}

/**
 * Records in the task's history where an attempt starts. An attempt that continues also takes over what its kept steps
 * have numbered: LLM requests, chat turns, and equal tasks of a sub-workflow. Idempotent.
 */
export async function recordStart(
  redis: RedisClient,
  token: LiveToken,
  { start, forgetsResponses, continues }: AttemptStart,
): Promise<void> {
  const steps = continues?.steps.below(ROOT) ?? [];
  const keptUntil = steps
    .filter(isKept)
    .reduce((last, { at, ms = 0 }) => Math.max(last, at + ms), 0);
  if (continues && start?.from === 'failed_node')
    await continueOccurrences(redis, continues, start.execution, keptUntil);
  // An agent that calls its tools itself sends all its requests again, also those before a kept tool call.
  const agent = steps.find((step) => step.effect === 'llm' && !isKept(step));
  const { queueId, key, fence } = token;
  const keys = { task: redis.keys.task(queueId, key), cache: redis.keys.answers(queueId, key) };
  const usedNames = await recordStartScript.run(redis, keys, {
    fence,
    start: start && JSON.stringify(start),
    forgetsResponses,
    forgetsSteps: start === undefined,
    previous: continues?.fence,
    untilMs: Math.min(keptUntil, agent?.at ?? Infinity),
  });
  continueNumbering(token, usedNames);
}

/** Records that a task's result will stem from several versions of its worker, so that no later list takes it. */
export async function forgetWorker(redis: RedisClient, { queueId, key }: TaskName): Promise<void> {
  await forgetWorkerScript.run(redis, { task: redis.keys.task(queueId, key) }, {});
}

const forgetWorkerScript = luaScript(__dirname, 'forgetWorker', { keys: { task: lua.key } });

const recordStartScript = luaScript(__dirname, 'recordStart', {
  keys: { task: lua.key, cache: lua.key },
  args: {
    fence: lua.numeral,
    start: lua.optional(lua.text),
    forgetsResponses: lua.flag,
    forgetsSteps: lua.flag,
    previous: lua.optional(lua.number),
    untilMs: lua.number,
  },
  reply: lua.reply<string[]>(),
});
