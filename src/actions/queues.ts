import {
  confirmPause,
  describePause,
  pausedSince,
  pauseQueue,
  resumeQueue,
} from '../queues/controls';
import { type Operator, queueRequest } from './operator';

/** The report of a pause or resume: `json` is the output of the node and the CLI, and `lines` are for people. */
export interface QueueReport {
  readonly json: Readonly<Record<string, string | number | boolean | null>>;
  readonly lines: readonly string[];
  /** False if a trigger has not confirmed the pause. */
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
