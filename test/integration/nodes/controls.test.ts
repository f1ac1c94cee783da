import type { IDataObject } from 'n8n-workflow';

import { readAuditLog } from '../../../src/operations/actions/auditLog';
import { withRedis } from '../../../src/base/redis/client';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { failingRuns } from '../../support/engine/failingRuns';
import { controlsOf, LATE, untilSettled } from '../engine/consumer/controls';

const { world, n8n } = useNodeRunner();
const { send } = controlsOf(world);

async function run(path: string, parameters: IDataObject, jsons: IDataObject[] = [{}, {}]) {
  const [resource, operation] = path.split('/');
  const items = jsons.map((json) => ({ json }));
  const ran = await n8n.run({ parameters: { resource, operation, ...parameters }, items });
  expect(ran.error).toBeUndefined();
  return ran.items.map(({ json }) => json);
}

const acts = async () =>
  (await withRedis(world.redis, (redis) => readAuditLog(redis, 9))).map(({ act }) => act).reverse();
const by = expect.stringMatching(/^workflow .*, execution /) as string;
const WORK = { queue: 'work' };

beforeEach(() => withRedis(world.redis, ({ client, keys }) => client.del(keys.acts())));

test('Retry Now acts only once when several input items name the same task or queue', async () => {
  const trigger = await world.consume(LATE, failingRuns(2));
  for (const id of ['a', 'b']) await send(id);
  await untilSettled(trigger, 'retried', 2);
  const a = { key: 'a', released: true, verdict: 'released' };
  expect(
    await run('task/retryNow', { ...WORK, task: 'key' }, [a, a, { key: 'typo' }]),
  ).toMatchObject([a, a, { released: false, verdict: 'unknown' }]);
  await untilSettled(trigger, 'done');
  const all = { released: 1, not_released: 0, verdicts: { released: 1 } };
  expect(await run('queue/retryNow', WORK)).toMatchObject([all, all]);
  await untilSettled(trigger, 'done', 2);
  await trigger.close();
  expect(await acts()).toEqual([
    {
      act: 'retry now',
      by,
      ...WORK,
      keys: expect.arrayContaining(['a', 'typo']) as string[],
      count: 2,
      released: 1,
      unknown: 1,
    },
    { act: 'retry now', by, ...WORK, released: 1 },
  ]);
});

test('pausing or resuming a queue or a rate limit is recorded in the audit log with the workflow and execution', async () => {
  const trigger = await world.consume({});
  const [paused] = await run('queue/pause', WORK);
  expect(paused).toMatchObject({ paused: true, paused_by: by, triggers: 1, confirmed: 1 });
  await run('queue/resume', WORK);
  await trigger.event('resumed');
  const rateLimit = { __rl: true, mode: 'name', value: 'openai' };
  await run('rateLimit/createOrUpdate', { rateLimit, limits: { requestsPerMinute: 60 } });
  for (const name of ['pause', 'resume']) await run(`rateLimit/${name}`, { rateLimit });
  expect(await acts()).toEqual([
    { act: 'pause', by, ...WORK },
    { act: 'resume', by, ...WORK },
    { act: 'pause rate limit', by, queue: '', rate_limit: 'openai' },
    { act: 'resume rate limit', by, queue: '', rate_limit: 'openai' },
  ]);
});
