import { randomUUID } from 'node:crypto';

import type { FC } from 'hono/jsx';

import { RejectedError } from '../../../base/core/errors';
import { counted, figure } from '../../../base/core/format';
import { setNewest } from '../../../base/core/maps';
import { currentTime } from '../../../base/core/time';
import type { CanceledByName } from '../../../engine/tasks/cancel/cancelByName';
import { STOP_WARNINGS, type WithStop } from '../../../engine/tasks/cancel/stopRequests';
import {
  cancelOneTask,
  cancelTasks,
  END_EXECUTIONS,
  NO_STOP,
  outlastTimestamps,
  type Stop,
} from '../../../operations/actions/cancel';
import type { App, Dashboard } from '../dashboard';
import { backOf, type FormFields, NOTHING_SELECTED, readForm, readFormValues } from '../forms';
import type { Notice } from '../frame';
import { Hidden, LinkButton } from '../ui/controls';
import { Icon } from '../ui/icons';
import { link, type Params } from '../ui/links';
import { scopeOf, taskParams } from './address';
import { MORE_MAY_MATCH, type SelectedTasks, selectedTasks } from './selection';

const MAX_OPEN_CONFIRMATIONS = 20;

export const Consequences: FC = () => (
  <>
    <p>A canceled task and its subtasks do not run again, and cannot be replayed.</p>
    <label class="check">
      <input type="checkbox" name="stop" checked />
      Also stop their executions
    </label>
  </>
);

/** A button that opens the confirmation form for cancelling one task. */
export const CancelButton: FC<{ fields: Params; label: string }> = ({ fields, label }) => (
  <details class="popover" id="cancel">
    <summary class="button danger">
      <Icon name="canceled" />
      {label}…
    </summary>
    <form class="card body" method="post" action="cancel">
      <Hidden fields={{ ...fields, sent: 1 }} />
      <p>This includes queued tasks with the same key.</p>
      <Consequences />
      <p>
        <button class="button danger">{label}</button>
      </p>
    </form>
  </details>
);

export const stopIn = (form: FormFields): Stop =>
  form.stop === undefined ? NO_STOP : END_EXECUTIONS;

export function cancelNotice({
  state,
  canceledGroups,
  isPending,
  stop,
}: WithStop<CanceledByName>): Notice {
  if (isPending)
    return {
      text: 'The cancellation is pending. No trigger has received such a task. If one has been sent, it will not run. A ref counts only with Key Type set to Ref.',
    };
  const warning = stop && STOP_WARNINGS[stop];
  const effects = [
    canceledGroups && ', and its subtasks were canceled',
    stop === 'stopped' && ', and its execution was stopped',
  ].filter(Boolean);
  const text =
    state === 'canceled'
      ? 'The task was canceled.'
      : `The task had already ended${effects.join('')}. If it has been sent again, that task will not run.`;
  return {
    text: warning ? `${text} ${warning}` : text,
    isWarning: warning !== undefined || (state !== 'canceled' && effects.length === 0),
  };
}

export function cancelRoutes(app: App, dashboard: Dashboard): void {
  const { onlyIfAllowed } = dashboard;
  /**
   * The tasks selected for each pending confirmation form. They are stored because the filters could match different
   * tasks by the time the user confirms.
   */
  const confirmations = new Map<string, SelectedTasks & { readonly until: number }>();

  app.post('/cancel', onlyIfAllowed, async (context) => {
    const form = await readForm(context);
    const { queue = '', key = '' } = form;
    const task = { queueId: (await dashboard.queue(queue)).queueId, key, scope: scopeOf(form) };
    const name = {
      ...task,
      kinds: ['key'],
      sent: form.sent ? { content: undefined } : undefined,
    } as const;
    const operator = dashboard.operatorOf(context);
    const result = await cancelOneTask(operator, task.scope.message ? task : name, stopIn(form));
    await outlastTimestamps(operator, task.queueId);
    return dashboard.redirect(context, link('task', taskParams(queue, task)), cancelNotice(result));
  });

  app.post('/confirm-cancel', onlyIfAllowed, async (context) => {
    const values = await readFormValues(context);
    const form = Object.fromEntries(values);
    const selection = await selectedTasks(dashboard, values);
    const { queues, count } = selection;
    if (count === 0) return dashboard.redirect(context, backOf(form), NOTHING_SELECTED);
    const id = randomUUID();
    setNewest(confirmations, id, { ...selection, until: currentTime() }, MAX_OPEN_CONFIRMATIONS);
    const content = (
      <form class="card body narrow" method="post" action="cancel-tasks">
        <Hidden fields={{ id, back: form.back }} />
        <p>
          <b>
            {queues
              .map(({ queue, keys }) => `${counted(keys.length, 'task')} in "${queue}"`)
              .join(', ')}
          </b>
        </p>
        <Consequences />
        <div class="row">
          <button class="button danger">Cancel {counted(count, 'task')}</button>
          <LinkButton look="quiet" href={backOf(form)}>
            Back
          </LinkButton>
        </div>
      </form>
    );
    return await dashboard.render(context, { title: 'Cancel tasks?', section: 'tasks', content });
  });

  app.post('/cancel-tasks', onlyIfAllowed, async (context) => {
    const form = await readForm(context);
    const confirmation = confirmations.get(form.id ?? '');
    if (!confirmation)
      throw new RejectedError(
        'not_found',
        'The selection is no longer available, so nothing was canceled.',
        'Select the tasks again.',
      );
    const { queues, count: confirmed, isCapped, until } = confirmation;
    let canceled = 0;
    let warning: string | undefined;
    for (const tasks of queues) {
      const { count, stop } = await cancelTasks(
        dashboard.operatorOf(context),
        tasks,
        until,
        stopIn(form),
      );
      canceled += count;
      warning ??= stop && STOP_WARNINGS[stop];
    }
    const caveats = [
      canceled < confirmed && `Skipped ${figure(confirmed - canceled)} that had already ended.`,
      isCapped && MORE_MAY_MATCH,
      warning,
    ].filter(Boolean);
    return dashboard.redirect(context, backOf(form), {
      text: [`Canceled ${counted(canceled, 'task')}.`, ...caveats].join(' '),
      isWarning: caveats.length > 0,
    });
  });
}
