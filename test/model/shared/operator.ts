import * as fc from 'fast-check';

import type { RedisClient } from '../../../src/base/redis/client';
import { pauseQueue, resumeQueue } from '../../../src/engine/queues/controls';
import { releaseAfterOutage, retryQueueNow } from '../../../src/engine/tasks/lifecycle/retryNow';
import { settled, type SimulatedProcess } from './simulatedProcess';

/** The queue controls that the simulation can apply: operator actions, and the release of retries after an outage. */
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

/** Resumes the queue and triggers a heartbeat in every process, in case a process missed the notification. */
export async function resumeAll(
  redis: RedisClient,
  queueId: string,
  processes: readonly SimulatedProcess[],
): Promise<void> {
  await resumeQueue(redis, queueId);
  for (const process of processes) process.heartbeat();
  await settled();
}
