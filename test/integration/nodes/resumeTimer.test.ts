import { Keys } from '../../../src/base/redis/keys';
import type { Task } from '../../support/nodes/nodeRunner';
import { asReports } from '../../support/nodes/nodeParameters';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { CHILDREN, consumeWith, report, SUCCEEDED } from '../../support/engine/groups';
import { eventually } from '../../support/time/until';

/*
 * These tests resume suspended executions without a trigger: n8n-core continues from the saved execution data, as it
 * does when a wait timer fires.
 */

const { world, n8n } = useNodeRunner();
const started: string[] = [];
/** The group of each child, by the child's name. */
const groups = new Map<string, string | undefined>();
beforeAll(async () => {
  await consumeWith(world, CHILDREN, async (item) => {
    const { name } = item.data as { name: string };
    started.push(name);
    groups.set(name, item.swarm.group);
    if (name.startsWith('slow')) return undefined;
    await report(world, item, { kind: 'complete', result: { hello: name } });
    return SUCCEEDED;
  });
});

/**
 * Suspends an execution in Run in Parallel with a deadline of ten minutes. One of its two tasks completes, and the other never
 * does.
 */
async function suspend(execution: string, more: Partial<Task> = {}) {
  const names = [`quick ${execution}`, `slow ${execution}`];
  const task = {
    node: 'runInParallel',
    connected: 1,
    parameters: asReports({ queue: CHILDREN, options: { deadlineMinutes: 10 } }, more.typeVersion),
    items: names.map((name) => ({ json: { name, error: 'an ordinary field' } })),
    startedBy: 'test.webhook',
    execution,
    ...more,
  } as const;
  const first = await n8n.run(task);
  expect(first.status).toBe('waiting');
  const wake = () => n8n.run({ ...task, wakes: first.executionId });
  return { names, wake };
}

/** Makes the deadline pass once both tasks have started and the quick one is done. */
async function passDeadline(names: readonly string[]): Promise<void> {
  await eventually(() => expect(started).toEqual(expect.arrayContaining(names)));
  const [group = ''] = new Keys(world.redis.prefix).group(groups.get(names[0] ?? '') ?? '');
  await eventually(async () => expect(await world.keys.hash(group)).toMatchObject({ done: '1' }));
  await world.keys.client.hset(group, 'due', Date.now() - 1000);
}

test.concurrent.each<[string, Partial<Task>]>([
  ['with default settings', {}],
  ['of node version 2', { typeVersion: 2 }],
  ['with Always Output Data', { settings: { alwaysOutputData: true } }],
  ['with Retry On Fail', { settings: { retryOnFail: true, waitBetweenTries: 1 } }],
])(
  'a Run in Parallel node %s goes back to waiting if it is woken before its deadline',
  async (execution, more) => {
    const { names, wake } = await suspend(execution, more);
    const early = await wake();
    expect(early.status).toBe('waiting');
    // Without a trigger, n8n's timer wakes the execution again long before its deadline.
    expect(early.waitTill).toBeLessThanOrEqual(Date.now() + 60_000);
    await passDeadline(names);
    const { status, items, failed } = await wake();
    expect(status).toBe('success');
    expect([...items, ...failed]).toMatchObject([
      { json: { state: 'done', result: { hello: names[0] } }, pairedItem: [{ item: 0 }] },
      { json: { state: 'open' }, pairedItem: [{ item: 1 }] },
    ]);
    expect(started.filter((name) => names.includes(name))).toHaveLength(2);
  },
);
