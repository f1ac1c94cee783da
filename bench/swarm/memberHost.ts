import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';

import { Consumer } from '../../src/engine/consumer/consumer';
import { consumerSchema } from '../../src/base/domain/settings';
import type { DeliveryItem } from '../../src/base/domain/host';
import type { RunEnd } from '../../src/base/domain/outcome';
import { fanOut } from '../../src/engine/groups/fanOut';
import { readToken } from '../../src/base/redis/deliveryToken';
import type { CheckingPublisher } from '../../src/base/rabbitmq/bulkPublishing';
import { withPublisher } from '../../src/base/rabbitmq/publisher';
import { withRedis } from '../../src/base/redis/client';
import type { Member, News, Plan } from './member';

const emit = (news: News) => process.send?.(news);
const { role, broker, redis, prefetch } = JSON.parse(process.argv[2] ?? '') as Member;

/** A short lease, so that the tasks of a killed process are taken over quickly. */
const LEASE_MS = 3000;

async function actAsMaster(item: DeliveryItem): Promise<RunEnd> {
  const { data } = item;
  if (item.intent === 'join') {
    const { group, master } = data as { group: { id: string; done: number }; master: string };
    emit({ kind: 'joined', master, group: group.id, done: group.done });
    return { kind: 'succeeded' };
  }
  const plan = data as unknown as Plan;
  const token = readToken(item.swarm.delivery);
  if (token.test) throw new Error('a test delivery');
  const fanned = await withPublisher(broker, (publisher) =>
    fanOut({
      count: plan.children,
      request: (index) => ({
        to: { kind: 'queue', queue: 'agents' },
        intent: plan.oneFailsOf > 0 && index % plan.oneFailsOf === 0 ? 'fail' : 'succeed',
        data: { worksMs: plan.worksMs },
      }),
      publisher: sendingTwice(publisher, plan.oneTwiceOf),
      withRedis: (act) => withRedis(redis, act),
      parent: token,
      place: 'bench',
      join: { data: { master: item.task_id } },
    }),
  );
  emit({ kind: 'fanned_out', master: item.task_id, group: fanned.group_id });
  return { kind: 'succeeded' };
}

async function actAsAgent({ intent, data }: DeliveryItem): Promise<RunEnd> {
  await delay((data as { worksMs: number }).worksMs);
  if (intent === 'succeed') return { kind: 'succeeded' };
  const error = { name: 'NodeApiError', message: 'no such page', httpStatus: 404 };
  return { kind: 'failed', error };
}

/**
 * Wraps a publisher so that it sends some messages twice, as a producer does after a lost confirm. For example, if
 * `oneOf` is 10, every tenth message is sent twice.
 */
function sendingTwice(real: CheckingPublisher, oneOf: number): CheckingPublisher {
  let nth = 0;
  return {
    depth: (queue) => real.depth(queue),
    ensureDelayQueues: (queue, delayMs) => real.ensureDelayQueues(queue, delayMs),
    checkExchange: (name) => real.checkExchange(name),
    async publish(message) {
      nth += 1;
      const again = oneOf > 0 && nth % oneOf === 0;
      await real.publish(message);
      if (again) await real.publish({ ...message, messageId: randomUUID() });
    },
  };
}

async function main(): Promise<void> {
  const act = role === 'masters' ? actAsMaster : actAsAgent;
  await Consumer.start({
    settings: consumerSchema.parse({
      topology: { queue: role },
      prefetch,
      leaseMs: LEASE_MS,
      retry: { baseMs: 200, capMs: 2000 },
    }),
    broker,
    redis,
    host: {
      start: ([item]) =>
        act(item as DeliveryItem).catch((error: unknown): RunEnd => ({
          kind: 'failed',
          error: error as Error,
        })),
    },
    workflow: { name: 'a bench' },
    connect: 'fail_fast',
    emit(name, event) {
      if (name !== 'settled') return;
      const { messageId = '' } = event as { messageId?: string };
      const [, group] = /^join-(.+)-[^-]+$/.exec(messageId) ?? [];
      if (group !== undefined) emit({ kind: 'settled', group });
    },
  });
  emit({ kind: 'ready' });
}

process.once('disconnect', () => process.exit(0));
void main();
