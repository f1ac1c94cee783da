import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { eventually } from '../../../support/time/until';
import { succeeded } from '../../../support/workflows/shapes';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { chain } from '../../../support/workflows/shapes/steps';
import { pricedWorkflows } from './pricedWorkflows';

/* A spent budget or credit holds tasks until the user adds to it. This needs n8n 2.30. */

const world = useSharedN8n();
const { node, send, reaches, runs, cli } = world;
const { published, untilHeld } = pricedWorkflows(world);

// n8n restarts the trigger only in the first case.
test.concurrent.each(['Trigger', 'Limited Model'])(
  'a spent daily budget in %s holds the queue until a higher limit is published',
  async (owner) => {
    const budget = { maxCostPerDay: 0.2 };
    const queue = `held-${owner.slice(0, 7)}`;
    const { workflowId, provider } = await published(
      queue,
      (made) => [
        made.append(node.effect(`${queue}-start`)),
        chain(made, { isLimited: owner !== 'Trigger', budget }),
      ],
      {
        prefetch: 1,
        maxAttempts: 1,
        retryFrom: 'failed_node',
        ...(owner === 'Trigger' && { budget }),
      },
    );
    const keys = ['a', 'b', 'c', 'd', 'e'];
    for (const key of keys) await send(queue, key, { data: { text: key, budget: null } });
    for (const key of keys.slice(2)) await untilHeld(queue, key);
    expect([provider.calls.length, runs(`${queue}-start`)]).toEqual([2, 3]);
    await editAndPublish(world, workflowId, owner, { budget: { maxCostPerDay: 5 } });
    for (const key of keys) await reaches(queue, key, 'done');
    expect([provider.calls.length, runs(`${queue}-start`)]).toEqual([5, 5]);
  },
);

test.concurrent('after credits were bought, Retry Now is enough', async () => {
  const { provider } = await published('credits', (made) =>
    chain(made, { fault: { kind: 'status', status: 402 } }),
  );
  await send('credits', 'a', { data: { text: 'a', budget: null } });
  await reaches('credits', 'a', 'retrying');
  provider.configure({ faults: [] });
  await cli('queue', 'retry-now', 'credits', '--all');
  // A rate limit that stayed blocked would also let the task through, as its probe after a minute.
  const name = (await world.rateLimits.names()).find((one) => one.includes('mock-credits')) ?? '';
  expect(await world.rateLimits.state(name)).toMatchObject({ blockedMs: 0 });
  await eventually(() => expect(succeeded(provider.calls)).not.toHaveLength(0));
  expect(await reaches('credits', 'a', 'done')).toMatchObject({ failed_attempts: 0 });
});
