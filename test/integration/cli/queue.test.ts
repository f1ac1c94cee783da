import { readAuditLog } from '../../../src/operations/actions/auditLog';
import { checkRules } from '../../../src/operations/monitoring/alertRules';
import { monitorSchema } from '../../../src/operations/monitoring/settings';
import { collectSnapshot } from '../../../src/operations/monitoring/snapshot';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { withRedis } from '../../../src/base/redis/client';
import * as engine from '../../../src';
import { redisOf, runCli } from '../../support/clients/cli';
import { clientOf } from '../../support/engine/engineClient';
import { failingRuns } from '../../support/engine/failingRuns';
import { eventually, until } from '../../support/time/until';
import { useServers } from '../../support/engine/world';
import { controlsOf, LATE, untilSettled } from '../engine/consumer/controls';

const world = useServers();
const { send } = controlsOf(world);
const program = (...args: string[]) =>
  runCli([...args, ...redisOf(world)], { env: { USER: 'ops' } });
const acts = async () =>
  (await withRedis(world.redis, (redis) => readAuditLog(redis, 9))).map(({ act }) => act).reverse();

test('a paused queue is reported as paused in the CLI, in metrics and in alert checks', async () => {
  const trigger = await world.consume({});
  await controlsOf(world).state();
  expect(await program('queue', 'pause', 'work')).toMatchObject({
    code: 0,
    out: 'Paused on 1 of 1 trigger.\n',
  });
  expect((await program('queue', 'pause', 'work', '--by', 'other')).out).toMatch(
    /since .*, by ops/,
  );
  await send('a');
  const snapshot = await until('a waiting task and no consumer', async () => {
    const seen = await collectSnapshot(world.redis, world.broker);
    return seen.queues[0]?.consumers === 0 && seen.queues[0].ready === 1 && seen;
  });
  const checks = checkRules(snapshot, monitorSchema.parse({}), { previous: snapshot });
  for (const name of ['no_consumers', 'stalled']) {
    const text = expect.stringContaining('paused') as string;
    expect(checks.find(({ type }) => type === name)).toMatchObject({ condition: 'ok', text });
  }
  const print = async (...args: string[]) =>
    (await program(...args, '--rabbitmq', world.vhostUrl)).out;
  expect(await print('top', '--once')).toMatch(/^work +Paused +\d+ +0 +0 /m);
  expect(await print('metrics')).toMatch(/^agent_swarm_queue_paused\{.*\} 1$/m);
  const findings = await print('doctor');
  expect(findings).toMatch(/queue_paused: .*\n.*agent-swarm queue resume work/);
  expect(findings).not.toContain('no consumer');

  expect((await program('queue', 'resume', 'work')).out).toContain('"work" resumed');
  expect((await program('queue', 'resume', 'work')).out).toContain('was not paused');
  await untilSettled(trigger, 'done');
  expect(await acts()).toEqual(
    ['pause', 'resume'].map((act) => ({ act, by: 'ops', queue: 'work' })),
  );
});

test('the retry-now command retries the tasks selected by task ID, chat ID or --all', async () => {
  const conversation = { from: 'data.chat', quietMs: 100 };
  const trigger = await world.consume({ ...LATE, conversation }, failingRuns(3));
  await world.plain.publish('work', { task_id: 'doc-42', intent: 'ask', idempotency_key: 'key' });
  await send('hello', { chat: 'chat-7', text: 'hello' });
  await clientOf(engine, world).dispatch('work', { taskId: 'other' });
  await untilSettled(trigger, 'retried', 3);
  await eventually(async () => expect((await program('task', 'doc-42')).code).toBe(0));

  const some = await program('queue', 'retry-now', 'work', 'doc-42', 'chat-7', 'typo');
  expect(some.code).toBe(1);
  expect(some.out).toMatch(/^2 tasks: .*\n1 task: .*\nNot released: typo \(unknown\)\n$/);
  await untilSettled(trigger, 'done', 2);
  const rest = await program('queue', 'retry-now', 'work', '--all', '--json');
  expect([rest.code, JSON.parse(rest.out)]).toMatchObject([0, { released: 1, not_released: 0 }]);
  await untilSettled(trigger, 'done', 3);
  expect(await acts()).toMatchObject([
    { act: 'retry now', by: 'ops', released: 2, unknown: 1 },
    { act: 'retry now', queue: 'work', released: 1 },
  ]);
});

test.each([
  [['queue', 'retry-now', 'work'], 2, 'either tasks or --all'],
  [['queue', 'retry-now', 'work', 'a', '--all'], 2, 'either tasks or --all'],
  [['queue', 'pause', 'typo'], 1, '"typo" was never consumed'],
  [['rate-limit', 'pause', 'typo'], 1, '"typo" does not exist'],
])(
  'the CLI rejects the arguments %j and writes nothing to the audit log',
  async (args, code, error) => {
    expect(await program(...args)).toMatchObject({
      code,
      error: expect.stringContaining(error) as string,
    });
    expect(await acts()).toEqual([]);
  },
);

test('rate-limit remove-limits removes the limits and keeps the usage, the pause and the block', async () => {
  await withRedis(world.redis, async (redis) => {
    const rateLimits = new RateLimits(redis);
    await rateLimits.create(
      'gpt',
      { minute: { requests: 60 } },
      { ifThere: 'keep', skipWarmUp: true },
    );
    await rateLimits.reserve('gpt', { id: 'a' });
    await rateLimits.block('gpt', 3_600_000);
    await rateLimits.setPaused('gpt', 'pause');
    await program('rate-limit', 'remove-limits', 'gpt');
    const state = await rateLimits.state('gpt');
    expect(state).toMatchObject({ minute: { requests: 1 }, calls: 1, paused: true });
    expect([state?.limits.minute, state?.blockedReason]).toEqual([{}, expect.any(String)]);
    expect((await program('rate-limit', 'remove-limits', 'typo')).error).toContain(
      'does not exist',
    );
    expect(await acts()).toMatchObject([{ act: 'remove limits', by: 'ops', rate_limit: 'gpt' }]);
  });
});

test('rate-limit pause and resume accept a model name, unless it matches several rate limits', async () => {
  await withRedis(world.redis, async (redis) => {
    const rateLimits = new RateLimits(redis);
    const create = (name: string) =>
      rateLimits.create(name, { minute: { requests: 60 } }, { ifThere: 'keep' });
    const name = 'openai:gpt-5-mini:0123456789ab';
    await create(name);
    await program('rate-limit', 'pause', 'gpt-5-mini');
    await create('azure:gpt-5-mini:ba9876543210');
    expect((await program('rate-limit', 'resume', 'gpt-5-mini')).error).toContain('is ambiguous');
    expect(await rateLimits.state(name)).toMatchObject({ paused: true });
    await program('rate-limit', 'resume', 'gpt-5-mini (openai)');
    expect(await rateLimits.state(name)).toMatchObject({ paused: false });
    expect(await acts()).toMatchObject([
      { act: 'pause rate limit', by: 'ops', rate_limit: name },
      { act: 'resume rate limit', rate_limit: name },
    ]);
  });
});
