import { counted } from '../../../base/core/format';
import {
  describeRetryNow,
  type RetryNowResult,
  type RetryVerdict,
} from '../../../engine/tasks/lifecycle/retryNow';
import { retryQueue, retryTasks } from '../../../operations/actions/tasks';
import type { App, Dashboard } from '../dashboard';
import { backOf, NOTHING_SELECTED, readForm, readFormValues } from '../forms';
import type { Notice } from '../frame';
import { MORE_MAY_MATCH, selectedTasks } from './selection';

export function retryRoutes(app: App, dashboard: Dashboard): void {
  const { onlyIfAllowed } = dashboard;

  app.post('/retry', onlyIfAllowed, async (context) => {
    const values = await readFormValues(context);
    const back = backOf(Object.fromEntries(values));
    const { queues, count, isCapped } = await selectedTasks(dashboard, values);
    if (count === 0 && !values.has('all'))
      return dashboard.redirect(context, back, NOTHING_SELECTED);
    const results: RetryNowResult[] = [];
    for (const { queueId, keys } of queues)
      results.push(await retryTasks(dashboard.operatorOf(context), queueId, keys));
    return dashboard.redirect(context, back, noticeOf(results, isCapped));
  });

  // Retrying a whole queue has its own route, so that an empty selection posted to `/retry` is never taken to mean all
  // tasks.
  app.post('/retry-queue', onlyIfAllowed, async (context) => {
    const form = await readForm(context);
    const { queueId } = await dashboard.queue(form.queue ?? '');
    const result = await retryQueue(dashboard.operatorOf(context), queueId);
    return dashboard.redirect(context, backOf(form), noticeOf([result], false));
  });
}

function noticeOf(results: readonly RetryNowResult[], isCapped: boolean): Notice {
  const counts: Partial<Record<RetryVerdict, number>> = {};
  for (const [name, count] of results.flatMap((result) => Object.entries(result.counts))) {
    const verdict = name as RetryVerdict;
    counts[verdict] = (counts[verdict] ?? 0) + count;
  }
  const startsTrial = results.some((result) => result.startsTrial);
  const lines = describeRetryNow({ counts, startsTrial });
  // Reword the first line from `describeRetryNow`, which says how many scheduled retries were started early.
  if (counts.released) lines[0] = `Retrying ${counted(counts.released, 'task')} now.`;
  if (isCapped) lines.push(MORE_MAY_MATCH);
  return {
    text: lines.join(' '),
    isWarning:
      isCapped ||
      Object.keys(counts).some((verdict) => verdict !== 'released' && verdict !== 'already_due'),
  };
}
