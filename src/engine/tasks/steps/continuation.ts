import { attemptsOf, type Lease } from '../../../base/domain/task';
import type { RedisClient } from '../../../base/redis/client';
import { readTask } from '../../../base/redis/taskRecord';
import type { HistoryEntry } from '../records/historyEntries';
import { readJournalFacts } from './storage';

/** What the trigger can tell of the attempt that would follow a failed one. */
export interface Continuation {
  /** False unless the failed attempt has left a complete journal, which a batch and Retry From: Trigger do not. */
  readonly repeatsNoWrite: boolean;
  /** How many quick retries the task has had. */
  readonly quickRetries: number;
}

export async function readContinuation(
  redis: RedisClient,
  queueId: string,
  { key, fence }: Pick<Lease, 'key' | 'fence'>,
): Promise<Continuation> {
  const { summary, gap, writer } = await readJournalFacts(redis, { queueId, key });
  const { history } = await readTask(redis, { queueId, key }, 'history');
  const entries: HistoryEntry[] = attemptsOf(history);
  const isComplete = writer === fence && gap === undefined && summary?.hasStopped === false;
  return {
    repeatsNoWrite: isComplete && summary.repeatsNoWrite === true,
    quickRetries: entries.filter(({ quick }) => quick).length,
  };
}
