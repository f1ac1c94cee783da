import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { stoppableTasks } from './stoppableTasks';

/** A request for an effect that ends in `/hold` is answered when the test releases it. */
const held = new Map<string, (status: number) => void>();
const world = useSharedN8n({
  witness: {
    answer: (key) =>
      key.endsWith('/hold') ? new Promise((resolve) => held.set(key, resolve)) : 200,
  },
});
const { node, cli, send, reaches, runs } = world;
const { step, seen, approve, start, expectStopped, expectNoLateEffects, cancel } =
  stoppableTasks(world);

describe.each([
  ['its workflow', false],
  ['a sub-workflow', true],
])('a task that is stopped in %s', (_where, isNested) => {
  test('at a Wait node cannot be approved', async () => {
    const queue = `wait-${isNested}`;
    const workflows = await start(queue, [step(queue, 'ask'), node.wait()], isNested);
    await reaches(queue, 'a', 'waiting');
    expect(await cli('task', 'a', '--queue', queue, '--stop')).toMatchObject({
      code: 0,
      error: '',
    });
    expect(await approve(queue)).toBe(409);
    await expectStopped(queue, workflows);
  });

  test('during a node starts no further node, and frees its slot', async () => {
    const queue = `running-${isNested}`;
    const workflows = await start(queue, [step(queue, 'hold')], isNested);
    await seen(`${queue}/hold`);
    expect(await cancel({ queue })).toMatchObject({
      canceled: { state: 'canceled', stop: 'stopped' },
    });
    held.get(`${queue}/hold`)?.(200);
    await send(queue, 'b');
    await world.witness.waitFor(() => runs(`${queue}/hold`) === 2);
    await expectStopped(queue, workflows);
    await cancel({ queue, key: 'b' });
    held.get(`${queue}/hold`)?.(200);
  });
});

test('a task that is stopped during its second attempt stays canceled, and the attempt that timed out sends no mail', async () => {
  const queue = 'timed-out';
  const hold = {
    ...step(queue, 'hold'),
    parameters: step(`${queue}/{{ $json.swarm.attempt }}`, 'hold').parameters,
  };
  const [workflowId] = await start(queue, [hold], false, { taskTimeoutMinutes: 0.1 });
  await seen(`${queue}/2/hold`);
  const stopped = await cli('task', 'a', '--queue', queue, '--stop');
  for (const attempt of [1, 2]) held.get(`${queue}/${attempt}/hold`)?.(200);
  expect(stopped).toMatchObject({ code: 0, error: '' });
  await world.n8n.api.recorded(2, { workflowId, status: 'canceled' });
  expect(runs(`${queue}/mail`)).toBe(0);
  expect((await cli('task', 'a', '--queue', queue)).out).toMatch(
    /: canceled \(failed [^]* canceled\n$/,
  );
});

test('a failure starts the error workflow, and none of the stops above has started it or sent its mail', async () => {
  await expectNoLateEffects();
});
