import { RejectedError } from '../../../../src/base/core/errors';
import type { Readiness, RunHost } from '../../../../src/base/domain/host';
import { installationId, takeGroup } from '../../../../src/engine/groups/continuation';
import { fanOut } from '../../../../src/engine/groups/fanOut';
import { checkWakeUp, planWakeUp } from '../../../../src/engine/groups/suspension';
import { metricsText } from '../../../../src/operations/monitoring/metrics';
import { checkAlertsNow } from '../../../../src/operations/monitoring/monitor';
import { monitorSchema } from '../../../../src/operations/monitoring/settings';
import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { type RedisClient, withRedis } from '../../../../src/base/redis/client';
import { scheduleCheckScript } from '../../../../src/base/redis/dueSet';
import { redisOf, runCli } from '../../../support/clients/cli';
import {
  child,
  CHILDREN,
  consumeWith,
  declareQueue,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { eventually, until } from '../../../support/time/until';
import { TestHost, useServers } from '../../../support/engine/world';

const INSTANCE = 'same key';
const WAITING = { execution: '17', node: 'a1', secret: 'f00d' };
const TIMER = { leadMs: 75_000, canRepeat: true, hasTimeout: false };

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

const use = <T>(act: (redis: RedisClient) => Promise<T>) => withRedis(world.redis, act);
const take = (group: string) => use((redis) => takeGroup(redis, group, WAITING));
const joins = (redis: RedisClient) => redis.keys.joins(installationId(INSTANCE));
const dueGroups = () => use((redis) => redis.ask((client) => client.zcard(joins(redis))));

/** Fans out a group with one child, registers an execution as waiting for it, and returns the group ID. */
async function suspend(name = 'execution 17'): Promise<string> {
  const { group_id: group } = await withPublisher(world.broker, (publisher) =>
    fanOut(
      { count: 1, request: child, publisher, withRedis: use, place: 'node', origin: { name } },
      { installation: INSTANCE, asked: [] },
    ),
  );
  await take(group);
  return group;
}

/** Runs the groups' children, then backdates each group's close time by `agoMs`. */
async function close(groups: readonly string[], agoMs = 0): Promise<void> {
  const children = await consumeWith(world, CHILDREN, () => Promise.resolve(SUCCEEDED));
  await children.settled(groups.length);
  for (const group of groups) {
    await use((redis) =>
      redis.ask(async (client) => {
        await client.hincrby(redis.keys.group(group)[0] ?? '', 'closed', -agoMs);
        await client.zincrby(joins(redis), -agoMs, group);
      }),
    );
  }
}

let processes = 0;
/** Starts a trigger with a Redis client of its own, as in another process. */
function startTrigger(host: Partial<RunHost>) {
  processes += 1;
  const redis = { ...world.redis, connectTimeoutMs: 10_000 + processes };
  const waits = { endOf: () => Promise.resolve({ kind: 'waiting' as const }) };
  const all = Object.assign(new TestHost(), waits, host);
  return world.consume({ queue: `queue-${processes}` }, all, { instance: INSTANCE, redis });
}

const answering = (readiness: Readiness) => jest.fn(() => Promise.resolve(readiness));
const taking = (group: string) => jest.fn(() => take(group).then(() => undefined));
const called = (mock: jest.Mock, times = 1) =>
  eventually(() => expect(mock.mock.calls.length).toBeGreaterThanOrEqual(times));
const alerts = async () =>
  (await checkAlertsNow(monitorSchema.parse({ watch: ['resume_failed'] }), world)).alerts;

describe('with two n8n installations that share an instance ID', () => {
  test('150 suspended executions are resumed only by the installation that started them', async () => {
    const groups = await Promise.all(Array.from({ length: 150 }, (_, at) => suspend(`run ${at}`)));
    await close(groups, 660_000);
    const twin = { readiness: answering('foreign'), resume: jest.fn(), endOf: jest.fn() };
    await startTrigger(twin);
    await called(twin.readiness, 150);
    const resume = jest.fn(() => Promise.resolve());
    await startTrigger({ readiness: answering('ready'), resume });
    await called(resume, 150);
    expect(twin.readiness).toHaveBeenCalledTimes(150);
    expect([twin.resume.mock.calls, twin.endOf.mock.calls, await alerts()]).toEqual([[], [], []]);
  });

  test('an execution is resumed even if the other installation has a finished execution with the same ID', async () => {
    const group = await suspend();
    await close([group], 660_000);
    const refused = jest.fn(() => Promise.reject(new Error('n8n answered 401')));
    const scheduled = jest.spyOn(scheduleCheckScript, 'run');
    await startTrigger({ resume: refused, endOf: () => Promise.resolve(SUCCEEDED) });
    await called(refused);
    // The other installation hands the group back at once, instead of keeping it for a backoff.
    await eventually(() =>
      expect(scheduled.mock.calls.map(([, , args]) => args)).toContainEqual(
        expect.objectContaining({ member: group, delayMs: 0 }),
      ),
    );
    const resume = taking(group);
    await startTrigger({ resume });
    await called(resume);
  });
});

test('a trigger keeps checking an execution, and does not resume it until n8n has saved it as waiting', async () => {
  const group = await suspend();
  const readiness = answering('ready');
  readiness.mockResolvedValueOnce('foreign').mockResolvedValueOnce('not_ready');
  const resume = taking(group);
  await startTrigger({ readiness, resume });
  await close([group]);
  await eventually(async () => expect(await dueGroups()).toBe(0));
  expect([readiness.mock.calls.length, resume.mock.calls.length]).toEqual([3, 1]);
});

test('if an execution has already ended, attempts to resume it stop ten minutes after its child tasks finish', async () => {
  await close([await suspend()], 660_000);
  const ended = () => Promise.resolve(SUCCEEDED);
  await startTrigger({ readiness: answering('not_ready'), resume: jest.fn(), endOf: ended });
  await eventually(async () => expect(await dueGroups()).toBe(0));
});

describe('the resume_failed alert', () => {
  test('explains why an execution cannot be resumed, and clears when the execution resumes', async () => {
    const group = await suspend();
    let isBroken = true;
    await startTrigger({
      async resume() {
        if (isBroken) throw new RejectedError('not_found', 'n8n answered 502', 'Fix the URL.');
        await take(group);
      },
    });
    await close([group]);
    const [alert] = await until('The alert', async () => (await alerts()).length > 0 && alerts());
    expect(alert).toMatchObject({
      of: 'server',
      name: 'n8n',
      value: 1,
      text: expect.stringContaining('n8n answered 502.'),
      hint: 'Fix the URL.',
    });
    const metrics = async () => metricsText(await collectSnapshot(world.redis, world.broker));
    expect(await metrics()).toContain('agent_swarm_resume_failed{} 1\n');
    for (const command of [['doctor'], ['top', '--once']]) {
      const { out } = await runCli([...command, '--rabbitmq', world.vhostUrl, ...redisOf(world)]);
      expect(out).toMatch(/n8n\s+answered\s+502.*Fix\s+the\s+URL/s);
    }
    isBroken = false;
    await eventually(async () => expect(await alerts()).toHaveLength(0));
    expect(await metrics()).toContain('agent_swarm_resume_failed{} 0\n');
  });

  const NO_TRIGGER = [{ hint: expect.stringContaining('publish a workflow') }];

  test('fires when an execution suspends in an installation without a trigger, and clears when a trigger starts', async () => {
    const group = await suspend();
    const wakeInMs = async () => (await use((redis) => planWakeUp(redis, group, TIMER))).wakeInMs;
    expect(await wakeInMs()).toBe(60_000);
    expect(await alerts()).toMatchObject(NO_TRIGGER);
    await startTrigger({ resume: jest.fn() });
    await eventually(async () => expect(await alerts()).toHaveLength(0));
    expect(await wakeInMs()).toBe(1_800_000);
  });

  test("fires when an execution's child tasks have finished and no trigger is left to resume it", async () => {
    await (await startTrigger({ resume: jest.fn() })).close();
    await use((redis) => {
      const resumers = redis.keys.resumeHealth('resumers');
      return redis.ask((client) => client.zincrby(resumers, -61_000, installationId(INSTANCE)));
    });
    const group = await suspend();
    expect(await alerts()).toEqual([]);
    await close([group], 30_000);
    expect(await alerts()).toMatchObject(NO_TRIGGER);
    await take(group);
    expect([await alerts(), await dueGroups()]).toEqual([[], 0]);
  });

  test("fires when n8n's wait timer wakes an execution that a trigger should have resumed, unless the timer is late", async () => {
    const group = await suspend();
    await close([group], 600_000);
    await startTrigger({ readiness: answering('foreign'), resume: jest.fn() });
    await use((redis) => checkWakeUp(redis, group, Date.now() - 300_000, TIMER));
    expect(await alerts()).toEqual([]);
    await use((redis) => checkWakeUp(redis, group, Date.now(), TIMER));
    expect(await alerts()).toMatchObject(NO_TRIGGER);
  });
});
