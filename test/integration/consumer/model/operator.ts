import * as fc from 'fast-check';

import { pauseQueue, resumeQueue } from '../../../../src/queues/controls';
import type { RedisClient } from '../../../../src/redis/client';
import { releaseAfterOutage, retryQueueNow } from '../../../../src/tasks/retryNow';
import { settled, type SimulatedProcess } from './simulatedProcess';

/** What an operator, or the end of an outage, does to a queue. */
export const CONTROLS = {
  'retry now': retryQueueNow,
  'end of an outage': releaseAfterOutage,
  pause: (redis, queueId) => pauseQueue(redis, queueId, 'operator'),
  resume: resumeQueue,
} satisfies Record<string, (redis: RedisClient, queueId: string) => Promise<unknown>>;

export const controls = fc.constantFrom('pause', 'resume', 'resume', 'retry now');
export const releases = fc.constantFrom('retry now', 'retry now', 'end of an outage');

export const UNAVAILABLE = {
  kind: 'failed',
  error: { name: 'Error', message: 'no', httpStatus: 503 },
} as const;

/** Ends a pause, also for the processes that have missed a notification. */
export async function resumeAll(
  redis: RedisClient,
  queueId: string,
  processes: readonly SimulatedProcess[],
): Promise<void> {
  await resumeQueue(redis, queueId);
  for (const process of processes) process.heartbeat();
  await settled();
}
