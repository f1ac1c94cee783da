import type { IDataObject } from 'n8n-workflow';

import { withRedis } from '../../../../src/base/redis/client';
import { readAuditLog } from '../../../../src/operations/actions/auditLog';
import { redisOf, runCli } from '../../../support/clients/cli';
import { DEAD, QUEUE } from '../../../support/engine/deadLetters';
import { SUCCEEDED } from '../../../support/engine/groups';
import {
  deadLetterWithSteps,
  type JournaledQueue,
  startJournaledQueue,
} from '../../../support/engine/journals';
import { useNodeRunner } from '../../../support/nodes/useNodeRunner';
import { dashboardsOf } from '../../server/dashboard/dashboards';

const { world, n8n } = useNodeRunner();
const openDashboard = dashboardsOf(world);

let queue: JournaledQueue;
beforeEach(async () => {
  queue = await startJournaledQueue(world);
});
afterEach(async () => {
  await queue.close();
  await world.plain.drain(DEAD);
  await world.keys.clear();
});

const runNode = (options: IDataObject, json: IDataObject = {}) =>
  n8n.run({
    parameters: {
      ...{ resource: 'deadLetter', operation: 'replay', queue: QUEUE, deadLetters: 'all' },
      options,
    },
    items: [{ json }],
  });

const replayByCli = (...flags: string[]) =>
  runCli([
    ...['dead-letters', 'replay', QUEUE, '--all', ...flags],
    ...['--rabbitmq', world.vhostUrl, ...redisOf(world)],
  ]);

/** Each returns what the user is told. */
const FRONT_ENDS = {
  node: async (start?: string) => JSON.stringify((await runNode({ start: start ?? 'auto' })).items),
  cli: async (start?: string) =>
    (await replayByCli(...(start ? [`--${start.replace('_', '-')}`] : []))).out,
  async dashboard(start = '') {
    const { send, sees } = await openDashboard();
    const form = { queue: QUEUE, kind: 'replay', count: '1', start };
    return await sees(await send('act', form), 'Done:');
  },
};

/** Lets the replayed task succeed, and returns what its attempt was told. */
async function readReplay() {
  const { past, end } = await queue.next();
  await end(SUCCEEDED);
  await queue.idle();
  return { start: past.stored?.replay, isChosen: past.stored?.isReplayChosen };
}

describe.each(['node', 'cli', 'dashboard'] as const)('a replay through the %s', (frontEnd) => {
  test.each([
    [undefined, 'last_write', 'continue'],
    ['start_over', 'last_write', 'start_over'],
    ['continue', 'failed_node', 'continue'],
  ] as const)(
    'with the start %s tells a task that ran under %s to %s, and logs the choice',
    async (start, rule, expected) => {
      await deadLetterWithSteps(world, queue, 'a', { rule });
      await FRONT_ENDS[frontEnd](start);
      expect(await readReplay()).toEqual({ start: expected, isChosen: start !== undefined });
      const entries = await withRedis(world.redis, (redis) => readAuditLog(redis, 9));
      expect(entries.map(({ act }) => act.start)).toEqual([start]);
    },
  );

  test('says why a task without a journal cannot continue', async () => {
    await deadLetterWithSteps(world, queue, 'a', false);
    expect(await FRONT_ENDS[frontEnd]('continue')).toMatch(
      /cannot continue, because its steps are not stored.* Replay it from the start/,
    );
    await world.plain.waitForDepth(DEAD, 1);
  });
});

test.each([
  ['Start Over', 'start_over', true],
  ['start-over', 'start_over', true],
  [' CONTINUE ', 'continue', true],
  ['Automatic', 'continue', false],
  ['', 'continue', false],
  [null, 'continue', false],
])('the node reads the value %j of an expression in Start', async (given, start, isChosen) => {
  await deadLetterWithSteps(world, queue);
  await runNode({ start: '={{ $json.start }}' }, { start: given });
  expect(await readReplay()).toEqual({ start, isChosen });
});

test('every front end rejects an invalid start, and replays nothing', async () => {
  await deadLetterWithSteps(world, queue);
  const { error } = await runNode({ start: '={{ $json.start }}' }, { start: 'resume' });
  expect(error).toMatchObject({
    message: expect.stringContaining('Start is not one of its choices: "resume"'),
  });
  expect(await replayByCli('--continue', '--start-over')).toMatchObject({
    code: 2,
    error: expect.stringContaining("'--continue' cannot be used with option '--start-over'"),
  });
  const form = { queue: QUEUE, kind: 'replay', count: '1', start: 'resume' };
  expect(await (await openDashboard()).refused('act', form)).toEqual([
    400,
    expect.stringContaining('not one of continue, start_over'),
  ]);
  expect(await world.plain.depth(DEAD)).toMatchObject({ ready: 1 });
});
