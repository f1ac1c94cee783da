import { readCallbackSettings } from '../../../../src/engine/callbacks/urls';
import type { DispatchRequest } from '../../../../src/engine/dispatch/request';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { KeyScope } from '../../../../src/base/domain/task';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { withRedisOf } from '../../../../src/base/redis/client';
import { startServer } from '../../../../src/server/server';
import { queryTask } from '../../../../src/engine/tasks/lookup/getTask';
import { cancelQueried } from '../../../../src';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { hostOf, report, SUCCEEDED } from '../../../support/engine/groups';
import { type Receiver, startReceiver } from '../../../support/mocks/receiver';
import { eventually } from '../../../support/time/until';
import { type RunningConsumer, TestHost, type World } from '../../../support/engine/world';

export const conversation = { from: 'data.chat', quietMs: 300 };
/**
 * Returns conversation settings that combine every `maxMessages` chat messages into one task. The timeouts are long, so
 * that a slow test cannot cause the task to start with fewer messages.
 */
export const inRunsOf = (maxMessages: number) => ({
  ...{ from: 'data.chat', maxMessages, quietMs: 600_000, maxWaitMs: 600_000 },
});

export const endless = () => new TestHost(() => undefined);
export const textOf = ({ data }: DeliveryItem) => (data as { text: string }).text;
export const textsOf = ({ runs }: TestHost) => runs.flatMap(({ items }) => items.map(textOf));
export const itemOf = ({ runs }: TestHost, run: number) => runs[run]?.items[0] as DeliveryItem;

/** Waits until the triggers have collected this many messages in all. */
export async function collected(count: number, ...triggers: RunningConsumer[]): Promise<void> {
  const events = () => triggers.flatMap(({ happened }) => happened);
  await eventually(() =>
    expect(
      events().filter(({ name }) => name === 'message_collected').length,
    ).toBeGreaterThanOrEqual(count),
  );
}

type Request = Partial<DispatchRequest> & { readonly callbackUrl?: string };

/** Returns helpers that send, look up and cancel chat messages on the queue `work`. */
export function chatsIn(world: World) {
  const withRedis: ReturnType<typeof withRedisOf> = (act) => withRedisOf(world.redis)(act);
  const about =
    <T>(act: (...given: Parameters<typeof queryTask>) => Promise<T>) =>
    (key: string, scope?: KeyScope) =>
      withRedis(async (redis) =>
        act(redis, { queueId: await queueIdOfQueue(redis, 'work'), key, scope }),
      );
  const closing: (() => Promise<void>)[] = [];
  afterEach(async () => {
    for (const close of closing.splice(0)) await close();
  });
  const request = (chat: string, text: string, more?: Request) =>
    ({
      ...{ to: { kind: 'queue', queue: 'work' }, intent: 'chat', data: { chat, text } },
      ...{ taskId: text, deduplicateBy: 'task_id', ...more },
    }) as DispatchRequest;
  return {
    withRedis,
    request,
    get: about(queryTask),
    cancel: about((redis, task) => cancelQueried(redis, task, false)),
    stop: about((redis, task) => cancelQueried(redis, task, true)),
    /**
     * Publishes as an external producer would, without a signature, timestamp or message ID. Each text is also the task
     * ID.
     */
    async publish(chat: string, ...texts: string[]) {
      for (const text of texts) {
        await world.plain.publish('work', { task_id: text, intent: 'chat', data: { chat, text } });
      }
    },
    /** Sends a message as Task: Dispatch does. By default the text is also the idempotency key. */
    async dispatch(chat: string, text: string, more?: Request) {
      const [result] = await dispatchAll(world.broker, [request(chat, text, more)], withRedis);
      if (!result?.ok) throw result?.error;
      return result;
    },
    /** Returns a mock host that completes each run with the run's text as its result. */
    echo: () =>
      hostOf(async (item) => {
        await report(world, item, { kind: 'complete', result: textOf(item) });
        return SUCCEEDED;
      }),
    async receiver() {
      const receiver = await startReceiver();
      closing.push(() => receiver.stop());
      const callbacks = readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: receiver.url });
      return { receiver, callbacks };
    },
    /** Starts the HTTP server with the API clients `shop` and `bank`, and returns a function that posts a task. */
    async server() {
      const env = { shop: 'a-key-of-sixteen-characters', bank: 'another-key-of-16-characters' };
      const clients = { shop: { key_env: 'shop' }, bank: { key_env: 'bank' } };
      const server = await startServer({
        ...{ broker: world.broker, redis: world.redis, env, log: () => undefined },
        intake: { queues: { work: {} }, clients },
        listen: { host: '127.0.0.1', port: 0 },
      });
      closing.push(() => server.close());
      return async (client: keyof typeof env, task: object, headers: object = {}) => {
        const response = await fetch(`${server.url}/tasks/work`, {
          method: 'POST',
          headers: { authorization: `Bearer ${env[client]}`, ...headers },
          body: JSON.stringify({ intent: 'chat', ...task }),
        });
        const { status_url: url } = (await response.json()) as { status_url: string };
        return async () => (await (await fetch(url)).json()) as Record<string, unknown>;
      };
    },
  };
}

/** Returns the callbacks received so far, sorted, as `<task_id>: <state> <result>`. */
export const callsOf = ({ calls }: Receiver) =>
  calls
    .map(({ json }) => json as Record<string, string | undefined>)
    .map(({ task_id, state, result = '' }) => `${task_id}: ${state} ${result}`.trim())
    .sort();
