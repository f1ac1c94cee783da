import {
  retryNow,
  type RetryNowResult,
  retryQueueNow,
} from '../../engine/tasks/lifecycle/retryNow';
import { type Operator, queueRequest, type Report } from './operator';

/** Runs the pending retries of the tasks with these keys now. */
export function retryTasks(
  operator: Operator,
  queueId: string,
  keys: readonly string[],
): ReturnType<typeof retryNow> {
  return operator.perform({ ...queueRequest('retry now', queueId), keys }, async (report) => {
    report(false, { count: keys.length });
    return reportRetry(await operator.withRedis((redis) => retryNow(redis, queueId, keys)), report);
  });
}

/** Runs all pending retries of a queue now. */
export function retryQueue(operator: Operator, queueId: string): Promise<RetryNowResult> {
  return operator.perform(queueRequest('retry now', queueId), async (report) =>
    reportRetry(await operator.withRedis((redis) => retryQueueNow(redis, queueId)), report),
  );
}

function reportRetry<T extends RetryNowResult>(result: T, report: Report): T {
  const { counts, startsTrial } = result;
  report(
    startsTrial || Boolean(counts.released ?? counts.queue_paused ?? counts.no_trigger),
    counts,
  );
  return result;
}
