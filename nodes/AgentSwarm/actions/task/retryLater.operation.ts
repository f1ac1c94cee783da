import { MAX_DELAY_MS, MINUTE_MS } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { toTime } from '../../../lib/forms/parameters';
import { outcomeOperation, reasonField } from './outcomeOperation';

const delay = field.number(
  'Delay (Minutes)',
  "How long to wait before the task runs again, up to 12,960 (9 days). Without this option, the trigger's exponential backoff applies.",
  { default: 5 },
);

export const retryLaterOperation = outcomeOperation({
  name: 'Retry Later',
  action: 'Retry task later',
  description: 'Run the current task again later',
  toolDescription:
    'Stop working on the task and start it again later. Use this when something it needs does not exist yet.',
  result: 'retry_scheduled',
  fields: {
    delayNotice: field.notice(
      "The task runs again after the trigger's backoff delay. For a fixed time, add the Delay option.",
      '',
    ),
    reason: reasonField,
    countsAsAttempt: field.flag(
      'Counts as an Attempt',
      "Whether this counts toward the trigger's Max Attempts. If off, it counts as a snooze.",
    ),
  },
  options: { delayMinutes: delay },
  read:
    ({ values, context }) =>
    (index) => {
      const { reason, countsAsAttempt, options } = values(index);
      const { delayMinutes } = options;
      return {
        kind: 'retry_later',
        isAsked: true,
        afterMs:
          delayMinutes === undefined
            ? undefined
            : toTime(delay.displayName, delayMinutes, MINUTE_MS, MAX_DELAY_MS),
        counts: countsAsAttempt,
        message: reason ?? `Retry Later in the node "${context.getNode().name}"`,
      };
    },
  details: (outcome) =>
    outcome.kind === 'retry_later' && outcome.afterMs !== undefined
      ? { after_seconds: outcome.afterMs / 1000 }
      : {},
});
