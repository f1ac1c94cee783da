import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { fanOut, type FanOutWork } from '../../../../src/engine/groups/fanOut';
import { registeredQueues } from '../../../../src/engine/queues/queues';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import type { Scope } from '../../../../src/operations/swarmTree/children';
import { payFor } from '../../../support/engine/costs';
import { liveToken, SUCCEEDED } from '../../../support/engine/groups';
import type { Engine } from '../../../support/releases/release';
import { until } from '../../../support/time/until';
import { TestHost, type World } from '../../../support/engine/world';

export const RETRIED_LATER: RunEnd = {
  kind: 'failed',
  error: {
    name: 'Error',
    message: 'HTTP 503',
    node: 'Fetch Page',
    httpStatus: 503,
    retryAfterMs: 600_000,
  },
};

export const inScope = <T>(world: World, read: (scope: Scope) => Promise<T>): Promise<T> =>
  withRedis(world.redis, async (redis) => {
    const queueIds = (await registeredQueues(redis)).map(({ queueId }) => queueId);
    return await read({ redis, vhost: world.broker.vhost, queueIds });
  });

interface Plan extends Partial<FanOutWork> {
  /** Whether to fan out like the Run in Parallel node, which waits for its children, rather than like Fan Out. */
  readonly waits?: boolean;
  readonly engine?: Engine;
}

/**
 * Starts a trigger on the queue `work` and sends it the task `root`. Executions run until the test ends them by task
 * ID. Children whose ID starts with `idle` go to a queue without a trigger, and children whose ID starts with `lost` go
 * to a queue that does not exist.
 */
export async function startScriptedSwarm(
  world: World,
  { engine, storesInput = true }: { engine?: Engine; storesInput?: boolean } = {},
) {
  await world.plain.declare('idle');
  const host = new TestHost(() => undefined);
  const consumer = await world.consume({ prefetch: 20 }, host, {
    storesInput,
    ...(engine && { engine }),
  });
  await world.plain.publish('work', { task_id: 'root', intent: 'plan' });
  const ended = new Set<object>();
  const runOf = (id: string) =>
    until(`the start of ${id}`, async () =>
      host.runs.find((run) => !ended.has(run) && run.items[0]?.task_id.startsWith(id)),
    );
  const item = async (id: string) => (await runOf(id)).items[0] as DeliveryItem;
  const pay = async (id: string, cost: number | undefined) =>
    payFor(world.redis, { task: liveToken(await item(id)), tenant: '', cost });
  return {
    item,
    pay,
    async end(id: string, end = SUCCEEDED) {
      const run = await runOf(id);
      ended.add(run);
      run.end(end);
      await consumer.settled(ended.size);
    },
    /**
     * Fans out one child per ID, waits until the children on the queue `work` have started, and returns the group ID.
     */
    async split(
      parent: string | undefined,
      ids: readonly string[],
      { waits, engine: sender, ...more }: Plan = {},
    ) {
      const queueOf = (id = '') => /^(?:idle|lost)/.exec(id)?.[0] ?? 'work';
      const work = {
        count: ids.length,
        request: (index: number) => ({
          to: { kind: 'queue', queue: queueOf(ids[index]) } as const,
          intent: 'research',
          taskId: ids[index],
          data: { topic: `Topic <${ids[index]}>` },
        }),
        withRedis: (sender?.withRedis.bind(undefined, world.redis) ??
          withRedisOf(world.redis)) as FanOutWork['withRedis'],
        parent: parent === undefined ? undefined : liveToken(await item(parent)),
        place: ids[0] ?? '',
        source: {
          workflow: { name: 'Research' },
          execution: '7',
          vhost: world.broker.vhost,
          titles: { input: 'Topic of the swarm' },
        },
        ...more,
      };
      const sent = await (sender?.withPublisher ?? withPublisher)(world.broker, (publisher) =>
        sender
          ? sender.fanOut({ ...work, publisher })
          : fanOut({ ...work, publisher }, waits ? { installation: 'n8n', asked: [] } : undefined),
      );
      for (const id of ids) if (queueOf(id) === 'work') await runOf(id);
      return sent.group_id;
    },
  };
}
