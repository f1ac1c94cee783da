import { OutageGate } from '../../../../src/engine/consumer/admission/outageGate';
import type { Ticket } from '../../../../src/engine/consumer/admission/ticket';
import { Jobs } from '../../../../src/base/core/jobs';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import type { Task } from '../../../../src/base/domain/task';
import { readOutage } from '../../../../src/engine/queues/outage';
import { RedisClient } from '../../../../src/base/redis/client';
import { failure } from '../../../support/engine/failingRuns';
import { eventually } from '../../../support/time/until';
import { settingsOf, TestHost, useServers } from '../../../support/engine/world';

/* A queue has one outage record in Redis, which alerts and the dashboard read, but each trigger has its own outages. */

const world = useServers();
let redis: RedisClient;
let owners: Jobs<'outage'>[];
beforeEach(async () => {
  redis = await RedisClient.open(world.redis, 'fail_fast');
  owners = [];
});
afterEach(async () => {
  await Promise.all(owners.map((jobs) => jobs.stop()));
  redis.close();
});

const recorded = async () => (await readOutage(redis, 'q'))?.error;
const unavailable = (message: string) => failure({ httpStatus: 503, message });

/** Starts the part of a trigger that records outages, without its periodic job. */
function startGate() {
  const jobs = new Jobs<'outage'>({ onError: () => undefined, manual: ['outage'] });
  owners.push(jobs);
  const settings = settingsOf({ topology: { queue: 'work' } });
  const requestJob = () => jobs.request('outage');
  const gate = new OutageGate({ redis, queueId: 'q', settings, emit: jest.fn(), requestJob });
  jobs.add('outage', gate.job());
  const written = () => eventually(() => expect(jobs.busy).toHaveLength(0));
  const run = async (key: string, end: RunEnd) => {
    gate.hurry();
    const { signal } = new AbortController();
    const task = { key, arrivedAt: performance.now() } as Task;
    const verdict = await gate.enter({ task, signal, arrival: {} } as unknown as Ticket);
    if (verdict.kind === 'pass') verdict.permit?.ran?.({ kind: 'ended', end });
    await written();
  };
  return {
    close: () => jobs.stop(),
    recover: () => run('trial', { kind: 'succeeded' }),
    async fail(message: string) {
      for (let task = 0; !gate.isOutage; task += 1) await run(`${task}`, unavailable(message));
    },
    async runJob() {
      requestJob();
      await written();
    },
  };
}

test("a healthy trigger leaves another trigger's outage record alone, while it runs and when it closes", async () => {
  const [failing, healthy] = [startGate(), startGate()];
  await failing.fail('down');
  await healthy.runJob();
  expect(await recorded()).toBe('down');
  await healthy.close();
  expect(await recorded()).toBe('down');
  await failing.recover();
  expect(await recorded()).toBeUndefined();
});

test('a trigger that recovers leaves the record that another trigger has written since', async () => {
  const [first, second] = [startGate(), startGate()];
  await first.fail('first');
  await second.fail('second');
  await first.recover();
  expect(await recorded()).toBe('second');
});

test.each(['recover', 'close'] as const)(
  'when the trigger that wrote the record leaves its outage (%s), another trigger records its own at once',
  async (leave) => {
    const [first, second] = [startGate(), startGate()];
    await first.fail('first');
    await second.fail('second');
    await second[leave]();
    await eventually(async () => expect(await recorded()).toBe('first'));
  },
);

test('a trigger that closes during an outage deletes its record, which no other trigger would', async () => {
  const trigger = await world.consume({ queueId: 'q' }, new TestHost(() => unavailable('down')));
  for (let id = 0; id < 10; id += 1) {
    await world.plain.publish('work', { task_id: `${id}`, intent: 'x' });
  }
  await eventually(async () => expect(await recorded()).toBe('down'));
  // The record would otherwise expire while the test waits.
  await world.keys.client.persist(redis.keys.outage('q'));
  await trigger.close();
  await eventually(async () => expect(await recorded()).toBeUndefined());
});
