import type { DeliveryItem } from '../../../../src/base/domain/host';
import { browse } from '../../../../src/engine/deadLetters/browse';
import type { DeadLetterSummary } from '../../../../src/engine/deadLetters/deadLetter';
import { withRedis } from '../../../../src/base/redis/client';
import { getTask } from '../../../../src';
import { redisOf, runCli } from '../../../support/clients/cli';
import { payFor } from '../../../support/engine/costs';
import {
  CHILDREN,
  childrenOf,
  consumeWith,
  declareQueue,
  FAILED,
  backlogKeyIn,
  groupOf,
  liveToken,
  PARENTS,
  startParents,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { NO_RETRY, useServers } from '../../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const usageOf = (calls: number) => ({
  calls,
  input_tokens: 900 * calls,
  cached_tokens: 0,
  output_tokens: 100 * calls,
  cost_usd: 0.0025 * calls,
  price_list_date: '2025-01-15',
});

test('LLM usage is reported for each child task, and as a total for the group', async () => {
  const parents = await startParents(world, { count: 2 });
  const group = await parents.group;
  const run = async (item: DeliveryItem) => {
    const isFirst = item.ref === 'pg:documents/0';
    const task = liveToken(item);
    for (let call = isFirst ? 3 : 1; call <= 3; call += 1) {
      await payFor(world.redis, { task, tenant: '', cost: 0.0025, listDate: '2025-01-15' });
    }
    return isFirst ? SUCCEEDED : FAILED;
  };
  const children = await consumeWith(world, CHILDREN, run, NO_RETRY);
  expect(backlogKeyIn(await parents.join())).toMatchObject({ done: 1, usage: usageOf(4) });
  expect(await groupOf(world, group)).toMatchObject({ state: 'closed', usage: usageOf(4) });

  await children.settled(2);
  const ofChildren = (await childrenOf(world, group)).map(({ usage }) => usage);
  expect(ofChildren).toEqual([usageOf(1), usageOf(3)]);
  const usages = children.host.runs.map(async ({ items: [item] }) => {
    const name = liveToken(item as DeliveryItem);
    return (await withRedis(world.redis, (redis) => getTask(redis, name))).usage;
  });
  expect(await Promise.all(usages)).toEqual(
    expect.arrayContaining([usageOf(1), usageOf(3)]) as unknown,
  );
  const queue = { broker: world.broker, queue: `${CHILDREN}.dead` };
  const [dead] = (await browse(queue, {})).deadLetters as [DeadLetterSummary];
  expect(dead.usage).toEqual(usageOf(3));
  const told =
    'cost $0.0075, 3 requests, 2,700 input tokens, 300 output tokens, price list dated 2025-01-15';
  const servers = ['--rabbitmq', world.vhostUrl];
  const shown = await runCli(['dead-letters', 'show', CHILDREN, dead.id, ...servers]);
  expect(shown.out).toContain(`usage        ${told}\n`);
  expect((await runCli(['task', dead.key ?? '', ...redisOf(world)])).out).toContain(`  ${told}\n`);

  const none = await runCli(['task', 'master', '--queue', PARENTS, '--json', ...redisOf(world)]);
  expect(none.out).not.toContain('"cost_usd": null');
  expect(JSON.parse(none.out)).not.toHaveProperty('0.usage');
});
