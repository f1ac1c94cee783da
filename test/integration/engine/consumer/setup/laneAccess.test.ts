import { overflowQueueFindings } from '../../../../../src/cli/doctor/overflowQueues';
import { laneAccess } from '../../../../../src/engine/consumer/setup/laneAccess';
import type { BrokerSettings } from '../../../../../src/base/domain/settings';
import { checkAlertsNow } from '../../../../../src/operations/monitoring/monitor';
import { monitorSchema } from '../../../../../src/operations/monitoring/settings';
import { registeredQueues } from '../../../../../src/engine/queues/queues';
import { BrokerConnection } from '../../../../../src/base/rabbitmq/connection';
import { withRedis } from '../../../../../src/base/redis/client';
import { dispatchAll } from '../../../../support/engine/dispatchAll';
import { integrationCtl } from '../../../../support/servers/integrationServers';
import { eventually } from '../../../../support/time/until';
import {
  type RunningConsumer,
  settingsOf,
  TestHost,
  useServers,
} from '../../../../support/engine/world';

const world = useServers();

const LANE = 'work.lane.0';
const BACKLOG = 12;
const ANY = '.*';

let user: BrokerSettings;
let isHolding: boolean;
beforeEach(async () => {
  isHolding = true;
  user = { ...world.broker, username: `lanes-${world.broker.vhost}`, password: 'pw' };
  await integrationCtl('add_user', user.username, 'pw');
  await (await world.consume({})).close();
});
afterEach(() => integrationCtl('delete_user', user.username));

const grant = (configure = ANY, write = ANY, read = ANY) =>
  integrationCtl('set_permissions', '-p', user.vhost, user.username, configure, write, read);

/** Starts a trigger with a backlog capacity of 4. Executions for the tenant `big` block until `finish` is called. */
function start(mode: 'declare' | 'verify'): Promise<RunningConsumer> {
  const host = new TestHost(([item]) =>
    isHolding && item?.tenant === 'big' ? undefined : { kind: 'succeeded' },
  );
  const options = { topology: { queue: 'work', mode }, tenantAtOnce: 1, prefetch: 2 };
  return world.consume(options, host, { broker: user, backlogCapacity: 4 });
}

async function send(tenant: string, count: number, name = tenant): Promise<string[]> {
  const ids = Array.from({ length: count }, (_, at) => `${name}-${at}`);
  const to = { kind: 'queue', queue: 'work' } as const;
  await dispatchAll(
    world.broker,
    ids.map((taskId) => ({ to, intent: 'x', tenant, taskId, data: { taskId } })),
  );
  return ids;
}

const ran = ({ host }: RunningConsumer) => host.runs.map(({ items }) => items[0]?.task_id);

async function finish(running: RunningConsumer, ids: readonly string[]): Promise<void> {
  isHolding = false;
  for (const run of running.host.runs) run.end({ kind: 'succeeded' });
  await eventually(() => expect(ran(running)).toEqual(expect.arrayContaining(ids)));
  expect(new Set(ran(running)).size).toBe(ran(running).length);
}

const sessions = ({ happened }: RunningConsumer) =>
  happened.filter(({ name }) => name === 'ready').length;

test.each<[string, 'declare' | 'verify', boolean, string[]]>([
  ['may not declare lanes', 'declare', false, ['^(work(\\.dead)?|swarm\\..*)$']],
  ['may not write to the default exchange', 'declare', false, [ANY, '^(work|swarm\\.).*']],
  ['may not read an existing lane', 'verify', true, [ANY, ANY, '^work(\\.dead)?$']],
])(
  'if the RabbitMQ user %s, the trigger runs all tasks without an overflow queue',
  async (_what, mode, hasLane, rights) => {
    if (hasLane) await world.plain.declare(LANE);
    await grant(...rights);
    const running = await start(mode);
    const ids = await send('big', BACKLOG);
    const [small = ''] = await send('small', 1);
    await eventually(() => expect(ran(running)).toContain(small));
    expect(await running.event('lanes_exhausted')).toEqual({ reason: 'not_declared' });
    await finish(running, ids);
    expect(sessions(running)).toBe(1);
    expect(await world.plain.exists(LANE)).toBe(hasLane);
  },
);

test('a trigger without permission to declare overflow queues uses one that an operator created', async () => {
  await world.plain.declare(LANE);
  await grant('^(work(\\.dead)?|swarm\\..*)$');
  const running = await start('declare');
  const ids = await send('big', BACKLOG);
  await running.event('backlog_spilled');
  await finish(running, ids);
  expect(ran(running)).toEqual(ids);
});

test('in Verify Only mode, a missing overflow queue is reported by an alert and by the doctor command', async () => {
  await grant();
  const running = await start('verify');
  const ids = await send('big', BACKLOG);
  await running.event('lanes_exhausted');
  const { alerts } = await checkAlertsNow(
    monitorSchema.parse({ watch: ['lanes_exhausted'] }),
    world,
  );
  expect(alerts).toMatchObject([
    {
      name: 'work',
      text: expect.stringContaining(`"${LANE}" is missing`),
      hint: expect.stringContaining('topology export'),
    },
  ]);
  const findings = await withRedis(world.redis, async (redis) =>
    overflowQueueFindings(world.broker, await registeredQueues(redis)),
  );
  expect(findings.at(-1)?.message).toMatch(/work\.lane\.0, .*work\.lane\.7/);
  expect(await world.plain.exists(LANE)).toBe(false);
  await world.plain.declare(LANE);
  await running.event('backlog_spilled');
  await finish(running, ids);
  expect(sessions(running)).toBe(1);
});

test.each(['declare', 'verify'] as const)(
  'in topology mode %s, tasks sent after their overflow queue was deleted still run',
  async (mode) => {
    if (mode === 'verify') await world.plain.declare(LANE);
    await grant();
    const running = await start(mode);
    await send('big', BACKLOG);
    await running.event('backlog_spilled');
    // Two tasks are not in the overflow queue: the running task, and the next task, which the trigger holds.
    await world.plain.waitForDepth(LANE, BACKLOG - 2);
    await world.plain.channel.deleteQueue(LANE);
    const later = await send('big', 3, 'later');
    await running.event(mode === 'verify' ? 'topology_missing' : 'topology_restored');
    await finish(running, later);
    expect(await world.plain.exists(LANE)).toBe(mode === 'declare');
  },
);

test("creating an overflow queue returns false instead of throwing at the user's connection limit", async () => {
  await grant();
  const connection = await BrokerConnection.open(user, 'consume', 'fail_fast');
  const limit = `set_user_limits(<<"${user.username}">>, "{\\"max-connections\\":0}", <<"test">>)`;
  await integrationCtl('eval', `ok = rabbit_auth_backend_internal:${limit}.`);
  const { topology } = settingsOf({ topology: { queue: 'work' } });
  const created = laneAccess(connection, topology, new AbortController().signal).create(0);
  expect(await created.finally(() => connection.close())).toBe(false);
});
