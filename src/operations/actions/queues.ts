import type { JsonObject } from '../../base/core/json';
import {
  confirmPause,
  describePause,
  pausedSince,
  pauseQueue,
  resumeQueue,
} from '../../engine/queues/controls';
import { describeRetryNow, reportRetryNow } from '../../engine/tasks/lifecycle/retryNow';
import { type Operator, queueRequest } from './operator';
import { retryQueue } from './tasks';

/** The report of an action on a queue: `json` is the output of the node and the CLI, and `lines` are for people. */
export interface QueueReport {
  readonly json: JsonObject;
  readonly lines: readonly string[];
  /** False if a trigger has not confirmed the pause, or a retry was not released. */
  readonly isComplete: boolean;
}

/** Pauses a queue, and waits a few seconds for its triggers to confirm. */
export async function pauseQueueAs(operator: Operator, queueId: string): Promise<QueueReport> {
  const request = queueRequest('pause', queueId);
  // The entry is finished before the wait. Otherwise it would follow the entry of a resume during the wait.
  const { isChanged, pause: first } = await operator.perform(request, async (report) => {
    const result = await operator.withRedis((redis) => pauseQueue(redis, queueId, operator.name));
    report(result.isChanged);
    return result;
  });
  const pause = await operator.withRedis((redis) => confirmPause(redis, queueId, first));
  const { by, at, triggers, confirmed } = pause;
  return {
    json: { paused: true, changed: isChanged, paused_by: by, paused_at: at, triggers, confirmed },
    lines: [...(isChanged ? [] : [pausedSince(request.queue, pause)]), describePause(pause)],
    isComplete: confirmed === triggers,
  };
}

export function resumeQueueAs(operator: Operator, queueId: string): Promise<QueueReport> {
  const request = queueRequest('resume', queueId);
  return operator.perform(request, async (report) => {
    const { isChanged } = await operator.withRedis((redis) => resumeQueue(redis, queueId));
    report(isChanged);
    const line = `Queue "${request.queue}" ${isChanged ? 'resumed' : 'was not paused'}.`;
    return { json: { paused: false, changed: isChanged }, lines: [line], isComplete: true };
  });
}

export async function retryQueueAs(operator: Operator, queueId: string): Promise<QueueReport> {
  const result = await retryQueue(operator, queueId);
  const json = reportRetryNow(result);
  return { json, lines: describeRetryNow(result), isComplete: json.not_released === 0 };
}
