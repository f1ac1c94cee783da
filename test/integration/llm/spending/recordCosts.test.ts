import type { ISupplyDataFunctions } from 'n8n-workflow';

import type { BlockingCallback } from '../../../../nodes/lib/langchain/types';
import { forgetMissing } from '../../../../nodes/lib/n8nInternals/access/report';
import { supplyModel } from '../../../../nodes/RateLimitedChatModel/supplyModel';
import { dayOf, type PaidCall, recordCosts } from '../../../../src/llm/spending/recordCosts';
import { reportUsageOf, usageIn } from '../../../../src/base/domain/usage';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { LiveToken } from '../../../../src/base/domain/task';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { queueOf, replayed } from '../../../support/engine/deadLetters';
import {
  CHILDREN,
  declareQueue,
  FAILED,
  fanOutFrom,
  liveToken,
} from '../../../support/engine/groups';
import { node } from '../../../support/engine/rateLimitCallback';
import { redisForm } from '../../../support/servers/redisAddress';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const USED = { calls: 1, input: 100, cached: 40, output: 11, cost: 3_000_001, unpriced: 0 };
const day = dayOf();

const pay = (tasks: PaidCall['tasks'], more: Partial<PaidCall> = {}) =>
  recordCosts(withRedisOf(world.redis), {
    tasks,
    workflow: { id: 'w1', name: 'Support' },
    provider: 'openai',
    model: 'gpt-5-mini',
    tenant: 'acme',
    budgets: ['w1', 'w1\nacme'],
    day,
    used: USED,
    ...more,
  });

function tokenOf(host: TestHost, run: number): LiveToken {
  return liveToken(host.runs[run]?.items[0] as DeliveryItem);
}

const usageOf = async (part: string) => {
  const key = (await world.keys.keys()).find((each) => each.endsWith(part)) ?? '';
  const usage = usageIn(await world.keys.hash(key));
  return usage && reportUsageOf(usage);
};

test('the usage of a task and of its group includes all attempts, even those before a replay', async () => {
  await declareQueue(world, CHILDREN);
  const { host, settled } = await world.consume(
    { queue: CHILDREN, ...NO_RETRY },
    new TestHost(() => undefined),
  );
  const queueId = await withRedis(world.redis, (redis) =>
    queueIdOfQueue(redis, CHILDREN, world.broker.vhost),
  );
  await fanOutFrom(world, undefined, { count: 1, more: { queueId } });
  await host.started(1);
  const before = tokenOf(host, 0);
  await pay([before]);
  host.runs[0]?.end(FAILED);
  await settled(1);
  await replayed(world, {}, queueOf(world, `${CHILDREN}.dead`));
  // Two more runs start: the replayed task and the join task of its group.
  await host.started(3);
  await pay([1, 2].map((run) => tokenOf(host, run)).filter(({ key }) => key === before.key));
  // Record usage with the delivery token from before the replay, as happens when an LLM response arrives after its
  // execution has ended.
  await pay([before], { used: { ...USED, cost: 0, unpriced: 1 } });

  const expected = {
    calls: 3,
    input_tokens: 300,
    cached_tokens: 120,
    output_tokens: 33,
    cost_usd: 0.006000002,
    unpriced_calls: 1,
  };
  expect(await usageOf(`:task:${before.key}`)).toEqual(expected);
  expect(await usageOf(':group')).toEqual(expected);
});

test('a task is not charged for the requests of a different task with the same key', async () => {
  const { host } = await world.consume({}, new TestHost(() => undefined));
  await world.plain.publish('work', { task_id: 'a', intent: 'b' }, { messageId: 'a' });
  await host.started(1);
  const token = tokenOf(host, 0);
  await pay([{ ...token, fingerprint: 'of another text' }]);
  await pay([{ ...token, fence: 1000 }]);
  expect(await usageOf(':task:a')).toBeUndefined();
  await pay([token]);
  expect(await usageOf(':task:a')).toMatchObject({ calls: 1 });
});

test('LLM requests are added to the daily totals of their queue, workflow, model, tenant, task and budget', async () => {
  const { host } = await world.consume({ prefetch: 2 }, new TestHost(() => undefined));
  for (const id of ['a', 'b']) {
    await world.plain.publish('work', { task_id: id, intent: 'x' }, { messageId: id });
  }
  await host.started(2);
  const tokens = [tokenOf(host, 0), tokenOf(host, 1)].sort((a, b) => (a.key < b.key ? -1 : 1));
  const { queueId } = tokenOf(host, 0);
  await pay(tokens);
  await pay([]);

  const keys = new Keys(world.redis.prefix);
  const ofDay = keys.costs(day);
  const { client, hash } = world.keys;
  const both = { calls: '2', input: '200', cached: '80', output: '22', cost: '6000002' };
  const fields = (beginning: string, used: object) =>
    Object.fromEntries(Object.entries(used).map(([name, n]) => [`${beginning}\n${name}`, n]));
  const one = { ...both, calls: '1', input: '100', cached: '40', output: '11', cost: '3000001' };
  expect(await hash(ofDay.usage)).toEqual({
    ...fields('all\n', { ...both, unpriced: '0' }),
    ...fields('workflow\nw1', { ...both, unpriced: '0', name: 'Support' }),
    ...fields('model\nopenai:gpt-5-mini', { ...both, unpriced: '0' }),
    ...fields(`queue\n${queueId}`, { ...one, unpriced: '0' }),
  });
  expect(await hash(keys.costTotals())).toMatchObject({
    [`${queueId}\nopenai:gpt-5-mini\ncost`]: '3000001',
    ['\nopenai:gpt-5-mini\ncost']: '3000001',
  });
  const scores = (key: string) => client.zrange(key, 0, -1, 'WITHSCORES');
  expect(await scores(ofDay.tenants)).toEqual(['acme', '6000002']);
  expect(await scores(ofDay.budgets)).toEqual(['w1', '6000002', 'w1\nacme', '6000002']);
  const half = '1500001';
  expect(await scores(ofDay.tasks)).toEqual([`${queueId}\na`, half, `${queueId}\nb`, half]);
  expect(await usageOf(':task:b')).toMatchObject({ calls: 0.5, is_estimated: true });
  expect(await client.pttl(ofDay.usage)).toBeGreaterThan(34 * 86_400_000);
});

test.each([
  [['acme', 'acme'], ['acme']],
  [['acme', 'other'], []],
  [[], []],
])(
  'if the input items belong to the tenants %j, the tenants charged for an LLM request are %j',
  async (tenants, payers) => {
    const callbacks: BlockingCallback[] = [];
    const items = tenants.map((tenant) => ({ json: { tenant } }));
    const context = {
      getNode: () => node,
      getInputConnectionData: async () => ({ callbacks, model: 'gpt-5-mini' }),
      getNodeParameter: (_name: string, _index: number, otherwise: unknown) => otherwise,
      evaluateExpression: (_text: string, index: number) => tenants[index],
      getCredentials: async () => redisForm(world.redis),
      getInstanceId: () => 'n8n',
      getWorkflow: () => ({ id: 'w', name: 'Without a trigger' }),
      getMode: () => 'webhook',
      getExecutionId: () => '1',
      getParentNodes: () => [],
      getInputData: () => {
        if (items.length === 0) throw new Error('Input index was not set');
        return items;
      },
      getWorkflowDataProxy: () => ({}),
      addInputData: () => ({ index: 0 }),
      addOutputData: () => undefined,
    } as unknown as ISupplyDataFunctions;
    await supplyModel(context, 0);
    // The package remembers which n8n internals it could not find. Reset that list, because they are missing only from
    // this mock context.
    forgetMissing();
    const [limited] = callbacks;
    await limited?.handleLLMStart({}, ['question'], 'run');
    await limited?.handleLLMEnd({ generations: [[{ text: 'answer' }]] }, 'run');
    const { budgets, tenants: paid } = new Keys(world.redis.prefix).costs(day);
    expect(await world.keys.client.zcard(budgets)).toBe(1 + payers.length);
    expect(await world.keys.client.zrange(paid, 0, -1)).toEqual(payers);
  },
);
