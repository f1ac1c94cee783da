import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import { currentTime } from '../../../base/core/time';
import { attemptsOf, type LiveToken } from '../../../base/domain/task';
import {
  atTrigger,
  chooseStartingPoint,
  type EarlierAttempt,
  type RunIdentity,
  type StartingPoint,
} from '../../../base/failures/startingPoint';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { readTask } from '../../../base/redis/taskRecord';
import { continueOccurrences } from '../../dispatch/occurrences';
import { type HistoryEntry, isCrash } from '../records/historyEntries';

/** How long an execution waits for Redis before it gives up and repeats the earlier nodes, in ms. */
const REDIS_WAIT_MS = 20_000;

export interface StartingRun extends RunIdentity {
  readonly execution: string;
  /** The ID of the n8n installation. */
  readonly instance: string;
  readRecord(execution: string): Promise<Parameters<typeof chooseStartingPoint>[2]>;
}

export interface AttemptStart {
  readonly start: StartingPoint;
  /** The cache keys of the LLM requests whose responses are part of the restored output. */
  readonly usedNames: readonly string[];
}

/**
 * Chooses where a later attempt starts, and records that in the task's history. An attempt that continues also takes over
 * everything that the previous attempt had numbered before the failed node. Never rejects.
 */
export async function startAttempt(
  withRedis: WithRedis,
  token: LiveToken,
  run: StartingRun,
): Promise<AttemptStart> {
  const patiently: WithRedis = (operation) =>
    retryWhileUnavailable(() => withRedis(operation), { limitMs: REDIS_WAIT_MS });
  try {
    const earlier = await patiently((redis) => readEarlier(redis, token));
    const previous = earlier.at(-1)?.execution;
    // A record can be large, so read it only if the choice depends on it.
    const isNeeded =
      previous && chooseStartingPoint(run, earlier, 'no_record').reason === 'no_record';
    const record = isNeeded ? await run.readRecord(previous) : 'no_record';
    const start = chooseStartingPoint(run, earlier, record);
    const continued =
      start.from === 'failed_node' && typeof record === 'object' ? record : undefined;
    const until = continued?.failed?.startedAt;
    return await patiently(async (redis) => {
      if (previous && until) await continueOccurrences(redis, run, previous, until);
      const { queueId, key, fence } = token;
      const keys = { task: redis.keys.task(queueId, key), cache: redis.keys.answers(queueId, key) };
      const args = {
        fence,
        start: JSON.stringify(start),
        previous: continued?.tasks[0]?.fence,
        untilMs: until,
      };
      return { start, usedNames: await recordStartScript.run(redis, keys, args) };
    });
  } catch {
    return { start: atTrigger('no_history'), usedNames: [] };
  }
}

async function readEarlier(redis: RedisClient, token: LiveToken): Promise<EarlierAttempt[]> {
  const { history } = await readTask(redis, token, 'history');
  return attemptsOf(history).map((entry: HistoryEntry) => ({
    ...entry,
    ageMs: currentTime() - Date.parse(entry.at),
    hasCrashed: isCrash(entry),
  }));
}

const recordStartScript = luaScript(__dirname, 'recordStart', {
  keys: { task: lua.key, cache: lua.key },
  args: {
    fence: lua.numeral,
    start: lua.text,
    previous: lua.optional(lua.number),
    untilMs: lua.optional(lua.number),
  },
  reply: lua.reply<string[]>(),
});
