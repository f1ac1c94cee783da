import type { RegisteredQueue } from '../../engine/queues/queues';
import type { TaskFilter } from '../../engine/tasks/lists/listTasks';
import type { Dashboard } from './dashboard';
import { type FormFields, oneOf } from './forms';

/** The filters of a task list. The field names match the URL's query parameters. */
export interface ListParams extends Pick<
  TaskFilter,
  'text' | 'tenant' | 'error' | 'steps' | 'order'
> {
  readonly queue?: string | undefined;
}

export const listParamsOf = ({
  queue,
  text,
  tenant,
  error,
  steps,
  order,
}: FormFields): ListParams => ({
  queue: queue || undefined,
  text: text?.trim() || undefined,
  tenant: tenant?.trim() || undefined,
  error: error || undefined,
  steps: steps ? oneOf('steps', steps, ['failed'] as const) : undefined,
  order: order ? oneOf('order', order, ['asc', 'desc'] as const) : undefined,
});

export const findQueues = async (
  dashboard: Dashboard,
  { queue }: ListParams,
): Promise<RegisteredQueue[]> =>
  queue === undefined ? await dashboard.queues() : [await dashboard.queue(queue)];

export const idsOf = (queues: readonly RegisteredQueue[]): string[] =>
  queues.map(({ queueId }) => queueId);

/**
 * Returns the value of a task row's checkbox. It is URL-encoded, because browsers normalise line breaks in form values,
 * which would alter the key.
 */
export const checkboxValue = (queue: string, key: string): string =>
  new URLSearchParams({ queue, key }).toString();
