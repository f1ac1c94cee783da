import { withPublisher } from '../../../../../src/base/rabbitmq/publisher';
import { dispatch } from '../../../../../src/engine/dispatch/dispatch';
import type { DispatchRequest } from '../../../../../src/engine/dispatch/request';
import type { CancelQuery } from '../../../../../src/engine/tasks/cancel/cancelByName';
import { KnownTasks } from '../../../../../src/engine/tasks/lookup/knownTasks';
import { ANY_NAME } from '../../../../../src/engine/tasks/lookup/locate';
import {
  cancelOneTask,
  NO_STOP,
  outlastTimestamps,
} from '../../../../../src/operations/actions/cancel';
import { cancelAllAs } from '../../../../../src/operations/actions/cancelAll';
import { Operator } from '../../../../../src/operations/actions/operator';
import { pauseQueueAs, resumeQueueAs } from '../../../../../src/operations/actions/queues';
import {
  type MoreStart,
  TestHost,
  type TriggerOptions,
  type World,
} from '../../../../support/engine/world';
import { indexedQueue } from '../indexedQueue';

/** Starts a consumer, and returns steps that send and cancel as nodes of version 4 do. */
export async function cancelQueue(
  world: World,
  options: TriggerOptions = {},
  host = new TestHost(),
  more?: MoreStart,
) {
  const queue = await indexedQueue(world, options, host, more);
  const { queueId, withRedis } = queue;
  const operator = new Operator({ name: 'test', withRedis });
  return {
    ...queue,
    operator,
    pause: () => pauseQueueAs(operator, queueId),
    resume: () => resumeQueueAs(operator, queueId),
    /** Returns the `data.text` of each run so far. */
    texts: () =>
      host.runs.flatMap(({ items }) => items.map(({ data }) => (data as { text?: string }).text)),
    async send(
      taskId: string,
      text = taskId,
      request: Partial<DispatchRequest> = {},
      sender?: string,
    ) {
      const [result] = await withPublisher(world.broker, (publisher) =>
        dispatch({
          ...{
            count: 1,
            publisher,
            withRedis,
            isKnown: new KnownTasks(withRedis, world.broker.vhost).isKnown,
          },
          request: () => ({
            to: { kind: 'queue', queue: 'work' },
            intent: 'work',
            deduplicateBy: 'task_id',
            taskId,
            ...request,
            data: { text, ...request.data },
          }),
          origin: () => Promise.resolve('event'),
          ...(sender && { sender: () => Promise.resolve(sender) }),
        }),
      );
      if (!result?.ok) throw result?.error;
      return result;
    },
    async cancel(
      key: string,
      query: Partial<CancelQuery> = {},
      how: Parameters<typeof cancelOneTask>[3] = {},
    ) {
      const result = await cancelOneTask(
        operator,
        { queueId, key, kinds: ANY_NAME, ...query },
        NO_STOP,
        how,
      );
      await outlastTimestamps(operator, queueId);
      return result;
    },
    cancelAll: (tenant?: string) =>
      cancelAllAs(operator, { queueId, tenant, broker: world.broker, dryRun: false }),
  };
}
