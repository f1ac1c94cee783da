import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import {
  type ExecutionStops,
  STOP_ARGS,
  STOP_KEYS,
  stopInputs,
} from '../tasks/cancel/stopRequests';
import { isTimeout } from '../tasks/records/historyEntries';
import type { DeadLetterSummary } from './deadLetter';

/*
 * The executions of a dead-lettered task may still run, or wait for an approval. Replay and Discard stop them, or they
 * would do the task's work a second time, or after a user has given it up.
 */

/** What a dead letter says about its task's executions. It can outlast the task's record by weeks. */
export interface DeadExecutions {
  readonly deadId: string;
  readonly queue: string;
  readonly key: string;
  /** The execution that exceeded the wait limit. */
  readonly suspended: string | undefined;
  readonly timedOut: readonly string[];
}

/** Returns undefined if the dead letter names no task. */
export function deadExecutionsOf(summary: DeadLetterSummary): DeadExecutions | undefined {
  const { id: deadId, queue, key, reason, error, execution, attempts } = summary;
  if (queue === null || key === null) return undefined;
  const timedOut = attempts.filter(isTimeout).flatMap((attempt) => attempt.execution ?? []);
  if (execution !== null && error === 'TaskTimeout') timedOut.push(execution);
  const suspended = execution !== null && reason === 'wait_timeout' ? execution : undefined;
  return { deadId, queue, key, suspended, timedOut };
}

export const namesExecutions = ({ suspended, timedOut }: DeadExecutions): boolean =>
  suspended !== undefined || timedOut.length > 0;

/** Requests the stops, and adds them to `stops`. Idempotent. */
export async function stopOpenExecutions(
  redis: RedisClient,
  queueId: string,
  { deadId, key, suspended, timedOut }: DeadExecutions,
  stops: ExecutionStops,
): Promise<void> {
  const task = { queueId, key };
  const { keys, args } = stopInputs(redis, task, stops);
  const awaited = await script.run(redis, keys, { ...args, deadId, suspended, timedOut });
  stops.add(task, awaited);
}

const script = luaScript(__dirname, 'stopOpenExecutions', {
  keys: STOP_KEYS,
  args: {
    ...STOP_ARGS,
    deadId: lua.text,
    suspended: lua.optional(lua.text),
    timedOut: lua.list(lua.text),
  },
  reply: lua.reply<string[]>(),
});
