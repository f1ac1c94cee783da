import * as engine from '../../../../src';
import { ANY_NAME, type DispatchRequest, type NameKind } from '../../../../src';
import { readTaskInput } from '../../../../src/engine/tasks/lists/inputs';
import { countTasks, listTasks } from '../../../../src/engine/tasks/lists/listTasks';
import { LISTED_STATES, type ListedState } from '../../../../src/engine/tasks/lists/relist';
import { clientOf } from '../../../support/engine/engineClient';
import { until } from '../../../support/time/until';
import {
  type MoreStart,
  TestHost,
  type TriggerOptions,
  type World,
} from '../../../support/engine/world';

export const failed = (message: string, node?: string) =>
  ({ kind: 'failed', error: { name: 'Error', message, node } }) as const;
/** Retry settings with a delay so long that no retry becomes due during a test. */
export const SLOW_RETRY = { retry: { baseMs: 600_000 } } as const;

/**
 * Starts a consumer and returns helpers for its queue's task lists and ID index. By default, executions run until the
 * test ends them.
 */
export async function indexedQueue(
  world: World,
  options: TriggerOptions & { queue?: string } = {},
  host = new TestHost(() => undefined),
  more: MoreStart = { storesInput: true },
) {
  const { queue = 'work' } = options;
  const consume = () => world.consume({ prefetch: 100, ...SLOW_RETRY, ...options }, host, more);
  const running = await consume();
  const client = clientOf(engine, world);
  const { withRedis } = client;
  const { queueId } = await client.nameOf(queue, '');
  const list = (
    state: ListedState,
    query: Partial<Parameters<typeof listTasks>[2]> = {},
    queueIds = [queueId],
  ) =>
    withRedis((redis) =>
      listTasks(redis, queueIds, { state, limit: 50, mayReadInput: true, ...query }),
    );
  const find = (key: string, kinds?: readonly NameKind[]) =>
    withRedis((redis) => engine.resolveTask(redis, { queueId, key }, kinds));
  const input = (key: string) => withRedis((redis) => readTaskInput(redis, { queueId, key }));
  return {
    ...{ host, running, consume, client, withRedis, queueId, list, find, input },
    storedInput: (key: string) => until('The input is stored', () => input(key)),
    /** Publishes a task as an external producer would, without a timestamp. */
    publish: (task_id: string, fields: object = {}) =>
      world.plain.publish(queue, { task_id, intent: 'work', ...fields }),
    /** Dispatches a task as a webhook-triggered workflow would, so that its key is a hash of its content. */
    async send(request: Partial<DispatchRequest>) {
      const [result] = await engine.withPublisher(world.broker, (publisher) =>
        engine.dispatch({
          ...{ count: 1, publisher, withRedis },
          request: () => ({ to: { kind: 'queue', queue }, intent: 'work', ...request }),
          origin: () => Promise.resolve('event'),
        }),
      );
      if (!result?.ok) throw result?.error;
      return result;
    },
    async get(name: string) {
      const match = await find(name);
      return match && (await withRedis((redis) => engine.queryTask(redis, match)));
    },
    cancel: (key: string, kinds = ANY_NAME) =>
      withRedis((redis) => engine.cancelByName(redis, { queueId, key }, kinds, false)),
    /**
     * Returns the sorted task IDs of each non-empty list, and checks the counts. The counts are read first, because
     * reading a list repairs stale entries and would hide a wrong count.
     */
    async listed(): Promise<Partial<Record<ListedState, string[]>>> {
      const counts = await withRedis((redis) => countTasks(redis, [queueId]));
      const lists: Partial<Record<ListedState, string[]>> = {};
      for (const state of LISTED_STATES) {
        const { rows, count } = await list(state);
        expect([state, counts[state].count, count]).toEqual([state, rows.length, rows.length]);
        if (count > 0) lists[state] = rows.map(({ key, taskId }) => taskId ?? key).sort();
      }
      return lists;
    },
  };
}
