import { RejectedError } from '../../base/core/errors';
import { pauseQueueAs, resumeQueueAs } from '../../operations/actions/queues';
import { controlRateLimit } from '../../operations/actions/rateLimits';
import { modelOf } from '../../operations/monitoring/snapshot';
import type { App, Dashboard } from './dashboard';
import { backOf, readForm, RELOAD } from './forms';

const DONE = { pause: 'paused', resume: 'resumed', unblock: 'unblocked' };

/** Registers `POST /pause` and `POST /resume`, which take a `queue` or `rate_limit` form field, and `POST /unblock`. */
export function pauseRoutes(app: App, dashboard: Dashboard): void {
  for (const act of ['pause', 'resume', 'unblock'] as const) {
    app.post(`/${act}`, dashboard.onlyIfAllowed, async (context) => {
      const form = await readForm(context);
      const { queue = '', rate_limit: name = '' } = form;
      const operator = dashboard.operatorOf(context);
      if (name || act === 'unblock') {
        if (!(await controlRateLimit(operator, name, act)))
          throw new RejectedError('not_found', `Rate limit "${name}" does not exist.`, RELOAD);
        const text = `You ${DONE[act]} rate limit "${modelOf(name)}".`;
        return dashboard.redirect(context, backOf(form), { text });
      }
      const { queueId } = await dashboard.queue(queue);
      const action = act === 'pause' ? pauseQueueAs : resumeQueueAs;
      const { lines, isComplete } = await action(operator, queueId);
      const notice = { text: lines.join(' '), isWarning: !isComplete };
      return dashboard.redirect(context, backOf(form), notice);
    });
  }
}
