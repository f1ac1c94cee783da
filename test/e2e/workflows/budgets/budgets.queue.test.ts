import { readCosts, withRedis } from '../../../../src';
import { dayIn, endOf } from '../../../../src/llm/spending/periods';
import { inTurn } from '../../../support/nodes/workflowNodes';
import { agentRoot, calculator, chainRoot, TOOL_LINK } from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import {
  AFTER_FORGET,
  budgetedWorkflows,
  CHAIN,
  continuing,
  outcomes,
  TIME_ZONE,
  usage,
} from './budgetedWorkflows';

const world = useSharedN8n({ provider: { usage } });
const { requestsTo, model, limited, trigger, publishAs, runTasks, onlyExecution } =
  budgetedWorkflows(world);

test("a tenant's budget is enforced and charged even after a node has replaced the trigger's item", async () => {
  const name = 'replaced';
  const nodes = [chainRoot(), limited(name, { maxCostPerTenant: 0.25 }), model(name)];
  await publishAs(name, [trigger(name), world.node.forget(), ...nodes], AFTER_FORGET);
  const messages = ['acme', 'acme', 'acme', 'other'].map((tenant) => ({ tenant }));
  expect(outcomes(await runTasks(name, messages))).toEqual([
    'done',
    'done',
    'budget_exceeded',
    'done',
  ]);
  expect(requestsTo(name)).toHaveLength(3);
  const { tenants } = await withRedis(world.redis, (redis) => readCosts(redis, dayIn(TIME_ZONE)));
  expect(tenants).toContainEqual({ tenant: 'acme', cost_usd: 0.2 });
});

test("a task deferred by the daily budget waits until midnight in the workflow's time zone", async () => {
  const name = 'midnight';
  const budget = { maxCostPerDay: 0.15, ifUsedUp: 'next_day' };
  await publishAs(name, [trigger(name), chainRoot(), limited(name, budget), model(name)], CHAIN);
  await runTasks(name, [{}]);
  await world.plain.publish(name, { task_id: 'waits', intent: 'work' });
  const { retry_at: at } = await world.tasks.inState(name, 'retrying');
  const afterMidnight = Number(at) - endOf(dayIn(TIME_ZONE), TIME_ZONE);
  expect(afterMidnight).toBeGreaterThanOrEqual(0);
  expect(afterMidnight).toBeLessThan(30 * 60_000);
});

test('when a budget rejects a request, the execution stops at the agent, despite On Error: Continue and Retry On Fail', async () => {
  const name = 'continues';
  const root = { ...continuing(agentRoot()), retryOnFail: true };
  const { id } = await publishAs(
    name,
    [
      trigger(name),
      root,
      calculator(),
      limited(name, { maxCostPerDay: 0.05 }),
      model(name),
      world.node.effect(name),
    ],
    [...CHAIN, TOOL_LINK, ...inTurn('Root', 'Effect')],
  );
  expect(outcomes(await runTasks(name, [{}]))).toEqual(['budget_exceeded']);
  const { status, data } = await onlyExecution(id);
  expect([status, data?.resultData.lastNodeExecuted]).toEqual(['error', 'Root']);
  expect(world.witness.bodies(name)).toEqual([]);
});
