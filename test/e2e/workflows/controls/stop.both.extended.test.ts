import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { eventually } from '../../../support/time/until';
import { Flow, METERED, startStage } from '../../../support/workflows/shapes';
import { stoppableTasks } from './stoppableTasks';

/** A request for an effect that ends in `/hold` is answered when the test releases it. */
const held = new Map<string, (status: number) => void>();
const world = useSharedN8n({
  witness: {
    answer: (key) =>
      key.endsWith('/hold') ? new Promise((resolve) => held.set(key, resolve)) : 200,
  },
});
const { node, line, hook, cli, send, reaches, runs } = world;
const { settings, step, seen, approve, start, expectStopped, expectNoLateEffects, cancel } =
  stoppableTasks(world);

test.each([
  ['its workflow', false],
  ['a sub-workflow', true],
])(
  'a task that is stopped in %s by its own Cancel node runs to its end',
  async (_where, isNested) => {
    const queue = `own-${isNested}`;
    const [workflowId] = await start(
      queue,
      [node.task('Cancel', 'cancel', { task: 'delivery' })],
      isNested,
    );
    await world.n8n.api.recorded(1, { workflowId, status: 'success' });
    await reaches(queue, 'a', 'canceled');
    expect(runs(`${queue}/mail`)).toBe(isNested ? 2 : 1);
  },
);

test('a task that is stopped after it has resumed starts no further node', async () => {
  const queue = 'resumed';
  const workflows = await start(queue, [step(queue, 'ask'), node.wait(), step(queue, 'hold')]);
  await world.n8n.api.recorded(1, { workflowId: workflows[0], status: 'waiting' });
  await approve(queue);
  await seen(`${queue}/hold`);
  await cancel({ queue });
  held.get(`${queue}/hold`)?.(200);
  await expectStopped(queue, workflows);
});

test('Task: Cancel during the second attempt also stops the attempt that timed out', async () => {
  const queue = 'timed-out';
  const { parameters } = step(`${queue}/{{ $json.swarm.attempt }}`, 'hold');
  const hold = { ...step(queue, 'hold'), parameters };
  const [workflowId = ''] = await start(queue, [hold], false, { taskTimeoutMinutes: 0.1 });
  await seen(`${queue}/2/hold`);
  expect(await cancel({ queue })).toMatchObject({ canceled: { stop: 'stopped' } });
  for (const attempt of [1, 2]) held.get(`${queue}/${attempt}/hold`)?.(200);
  await world.n8n.api.recorded(2, { workflowId, status: 'canceled' });
  await reaches(queue, 'a', 'canceled');
  expect(runs(`${queue}/mail`)).toBe(0);
});

test('a stop that aborts an LLM request ends the execution as canceled', async () => {
  const queue = 'metered';
  const stage = await startStage(world, queue, { latencyMs: 3_600_000 });
  try {
    const flow = new Flow(stage, 'Hello');
    await METERED.chain.build(flow);
    flow.append(step(queue, 'mail'));
    const workflow = await flow.publish(node.trigger(queue), settings);
    await send(queue, 'a');
    await stage.provider.waitFor((calls) => calls.length > 0);
    await cancel({ queue });
    await expectStopped(queue, [workflow]);
  } finally {
    await stage.provider.stop();
  }
});

test('a suspended batch is stopped with its last task', async () => {
  const queue = 'batch';
  const workflows = await start(queue, [step(queue, 'ask'), node.wait()], false, {
    prefetch: 2,
    batchSize: 2,
    batchWaitMs: 30_000,
  });
  await send(queue, 'b');
  for (const key of ['a', 'b']) await reaches(queue, key, 'waiting');
  expect(await cancel({ queue })).toMatchObject({ canceled: { stop: 'shared' } });
  expect(await cancel({ queue, key: 'b' })).toMatchObject({ canceled: { stop: 'stopped' } });
  await expectStopped(queue, workflows);
});

/** Starts a task that asks for an approval, and waits until it is dead-lettered with `wait_timeout`. */
async function waitTooLong(queue: string, isNested = false) {
  const workflows = await start(queue, [step(queue, 'ask'), node.wait()], isNested, {
    maxWaitHours: 0.001,
  });
  await world.plain.waitForDepth(`${queue}.dead`, 1);
  return workflows;
}

const onDeadLetters = (operation: string, queue: string) =>
  node.task(operation, operation, {
    ...{ resource: 'deadLetter', queue, deadLetters: 'all' },
    // Only a replay from the start asks for the approval again.
    ...(operation === 'replay' && { options: { start: 'start_over' } }),
  });

test.each([
  ['replay', false],
  ['discard', true],
])(
  'after Dead Letter: %s, the links of an approval that timed out do nothing (sub-workflow: %s)',
  async (operation, isNested) => {
    const queue = `${operation}-approval`;
    await waitTooLong(queue, isNested);
    const act = await hook(operation, onDeadLetters(operation, queue));
    expect(await act()).toMatchObject({ matched: 1, stop: 'stopped' });
    expect(await approve(queue)).toBe(409);
  },
);

test('an approval that comes after its timeout still counts', async () => {
  const queue = 'own-late';
  await waitTooLong(queue);
  await approve(queue);
  await reaches(queue, 'a', 'done');
  expect(runs(`${queue}/mail`)).toBe(1);
});

test('an execution that discards its own dead letter after a wait runs to its end', async () => {
  const queue = 'own-discard';
  const nodes = [step(queue, 'ask'), node.wait(), onDeadLetters('discard', queue)];
  const [workflowId] = await start(queue, nodes, false, { maxWaitHours: 0.001 });
  await world.plain.waitForDepth(`${queue}.dead`, 1);
  await approve(queue);
  await world.n8n.api.recorded(1, { workflowId, status: 'success' });
  expect(runs(`${queue}/mail`)).toBe(1);
});

/** Unpublishes a workflow, and waits until its trigger no longer hears of stops. */
async function unpublish(workflow: string, queue: string) {
  await world.n8n.api.deactivate(workflow);
  await world.plain.waitForConsumers(queue, 0);
  await eventually(async () =>
    expect(
      await world.keys.client.pubsub('CHANNELS', `${world.keys.prefix}*|${queue}}:due-stops`),
    ).toHaveLength(0),
  );
}

test.each([
  ['its workflow', false],
  ['a sub-workflow', true],
])(
  'an approval in %s starts no further node after a stop that no trigger has carried out',
  async (_where, isNested) => {
    const queue = `down-${isNested}`;
    const workflows = await waitTooLong(queue, isNested);
    await unpublish(workflows[0] ?? '', queue);
    const discard = await hook(queue, onDeadLetters('discard', queue));
    expect(await discard()).toMatchObject({ discarded: 1, stop: 'requested' });
    await approve(queue);
    await world.n8n.api.executionEnd((await seen(`${queue}/ask`)).id);
    expect(runs(`${queue}/mail`)).toBe(0);
  },
);

test('a stop is reported as unconfirmed while the workflow is unpublished, and takes effect when it is published', async () => {
  const queue = 'unpublished';
  const workflow = await line(
    queue,
    [node.trigger(queue), node.wait(), step(queue, 'mail')],
    settings,
  );
  await send(queue, 'a');
  await reaches(queue, 'a', 'waiting');
  await unpublish(workflow.id, queue);
  expect(await cli('task', 'a', '--queue', queue, '--stop')).toMatchObject({
    code: 1,
    error: expect.stringContaining('No trigger has confirmed'),
  });
  await world.n8n.api.activate(workflow);
  await expectStopped(queue, [workflow.id]);
});

test('a failure starts the error workflow, and none of the stops above has started it or sent its mail', async () => {
  await expectNoLateEffects();
});
