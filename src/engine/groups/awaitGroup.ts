import { Alarm } from '../../base/core/alarm';
import { ClosedError } from '../../base/core/errors';
import { REPORT_WAIT_MS, retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { groupRecord, readGroupRecord } from '../../base/redis/groupRecord';
import { closeGroupScript } from './joins';

/** Initial poll interval, in ms. It is short because the group may close before the Pub/Sub subscription is active. */
const FIRST_POLL_MS = 250;
const MAX_POLL_MS = 5000;

/** How a group ended. `abandoned`: the task that started it was canceled, so its results must not be used. */
export type GroupEnd = 'closed' | 'abandoned';

/**
 * Waits until a group has closed or no longer exists. If the group is still open at its deadline, this function closes
 * it, so no trigger needs to be running. Retries while Redis is unavailable.
 *
 * @param deadlineMs the maximum time for which the group can remain open
 * @throws ClosedError when the signal aborts
 * @throws UnavailableError if Redis is still unavailable five minutes after the deadline
 */
export async function awaitGroup(
  withRedis: WithRedis,
  group: string,
  { deadlineMs, signal }: { readonly deadlineMs: number; readonly signal: AbortSignal },
): Promise<GroupEnd> {
  return await retryWhileUnavailable(() => withRedis((redis) => watch(redis, group, signal)), {
    signal,
    limitMs: deadlineMs + REPORT_WAIT_MS,
  });
}

async function watch(redis: RedisClient, group: string, signal: AbortSignal): Promise<GroupEnd> {
  const keys = redis.keys.groupKeys(group);
  const fields = groupRecord.namesOf(['state']);
  const end = async (): Promise<GroupEnd> => {
    const { isAbandoned } = await readGroupRecord(redis, group, 'isAbandoned');
    return isAbandoned ? 'abandoned' : 'closed';
  };
  const { queueId } = await readGroupRecord(redis, group, 'queueId');
  if (queueId === undefined) return await end();
  const alarm = new Alarm();
  const wake = () => alarm.wake();
  const stopListening = redis.listen(redis.keys.joinsDue(queueId), (due) => {
    if (due === group) wake();
  });
  signal.addEventListener('abort', wake);
  try {
    for (let pollMs = FIRST_POLL_MS; !signal.aborted; pollMs = Math.min(2 * pollMs, MAX_POLL_MS)) {
      const [kind, leftMs] = await closeGroupScript.run(redis, keys, { fields });
      if (kind !== 'wait') return await end();
      await alarm.woken(performance.now() + Math.min(pollMs, leftMs + 1));
    }
    throw new ClosedError('closed');
  } finally {
    signal.removeEventListener('abort', wake);
    stopListening();
  }
}
