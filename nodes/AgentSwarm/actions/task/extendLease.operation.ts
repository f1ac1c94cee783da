import { extendLease, MAX_LEASE_MS } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { toTime } from '../../../lib/forms/parameters';
import { taskOperation } from './outcomeOperation';

const DEFAULT_SECONDS = 300;

const duration = field.number(
  'Duration (Seconds)',
  'How long the task stays locked for this execution, even if the n8n process that started it dies. Up to 86,400 (24 hours). It does not extend the Task Timeout of the trigger.',
  { default: DEFAULT_SECONDS },
);

export const extendLeaseOperation = taskOperation({
  name: 'Extend Lease',
  action: 'Extend task lease',
  description: 'Keep the current task locked for longer',
  toolDescription:
    'Keep the task you are working on for longer. Call this before something that takes many minutes.',
  result: 'extended',
  holds: 'when the lease expires, and whether this was a test',
  fields: { durationSeconds: duration },
  read:
    ({ values }) =>
    (index) => {
      const { durationSeconds = DEFAULT_SECONDS } = values(index);
      return toTime(duration.displayName, durationSeconds, 1000, MAX_LEASE_MS);
    },
  async report(withRedis, task, ms: number) {
    const until = await withRedis((redis) => extendLease(redis, task, ms));
    return { until: until.toISOString(), test: false };
  },
  preview: () => ({ until: null }),
});
