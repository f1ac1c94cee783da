import { queueIdOfQueue, retryQueueNow, withRedis } from '../../../../src';
import { messageOf } from '../../../../src/base/core/errors';
import type { ConsumerOptions } from '../../../../src/base/domain/settings';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { failure } from '../../../support/engine/failingRuns';
import { listenOnLoopback, type Loopback } from '../../../support/process/loopback';
import { eventually, until } from '../../../support/time/until';
import { TestHost, useServers, type RunningConsumer } from '../../../support/engine/world';

const pass = (seconds: number) => new Promise((resolve) => setTimeout(resolve, seconds * 1000));

/** A mock of an upstream API that workflows call. */
class Provider {
  status = 200;
  /** The IDs of the tasks that got a 200 response. */
  readonly served = new Set<string>();
  /** How many more requests succeed, whatever `status` is. */
  spared = 0;
  /** Every response waits for this promise, so that a test can keep requests in flight. */
  answers = Promise.resolve();
  private server: Loopback | undefined;
  private port = 0;

  async start(): Promise<void> {
    this.server = await listenOnLoopback(async (request, response) => {
      const task = decodeURIComponent((request.url ?? '').slice(1));
      await this.answers;
      const status = this.spared > 0 ? 200 : this.status;
      this.spared = Math.max(0, this.spared - 1);
      if (status === 200) this.served.add(task);
      response.writeHead(status, { connection: 'close' }).end();
    }, this.port);
    this.port = this.server.port;
  }

  async stop(): Promise<void> {
    await this.server?.stop();
  }

  async call(task: string): Promise<RunEnd> {
    const failed = (error: object) => failure({ node: 'Model', ...error });
    try {
      const { status } = await fetch(`http://127.0.0.1:${this.port}/${encodeURIComponent(task)}`);
      return status < 400 ? { kind: 'succeeded' } : failed({ httpStatus: status });
    } catch (error) {
      return failed({ message: messageOf((error as Error).cause ?? error) });
    }
  }
}

/** Each execution calls the provider for each of its tasks, and fails if a call fails. */
class CallingHost extends TestHost {
  readonly executions: { readonly at: number; readonly tasks: string[] }[] = [];

  constructor(private readonly provider: Provider) {
    super(() => undefined);
  }

  override async start(items: readonly DeliveryItem[]): Promise<RunEnd> {
    const tasks = items.map(({ task_id: id }) => id);
    this.executions.push({ at: performance.now(), tasks });
    const ends = await Promise.all(tasks.map((task) => this.provider.call(task)));
    return ends.find(({ kind }) => kind !== 'succeeded') ?? { kind: 'succeeded' };
  }
}

const world = useServers();
let provider: Provider;
beforeEach(async () => {
  provider = new Provider();
  await provider.start();
});
afterEach(() => provider.stop());

/** Consumer options with a very short retry delay. */
const QUICK: Partial<ConsumerOptions> = { retry: { baseMs: 200, factor: 1 }, prefetch: 20 };
const consume = async (options: Partial<ConsumerOptions> = {}) => {
  const host = new CallingHost(provider);
  return { ...(await world.consume({ ...QUICK, ...options }, host)), host };
};

const send = (count: number, { plain } = world, prefix = 'task') =>
  Promise.all(
    Array.from({ length: count }, (_, at) => `${prefix}-${at}`).map((id) =>
      plain.publish('work', { task_id: id, intent: 'ask' }, { messageId: id }),
    ),
  );

/** Waits until `count` tasks are done, and asserts that no task was dead-lettered. */
async function untilDone({ event, happened }: RunningConsumer, count: number): Promise<void> {
  const countOf = (kind: string) =>
    happened.filter((one) => one.name === 'settled' && one.event.result.kind === kind).length;
  await event('settled', () => countOf('done') >= count);
  expect(countOf('dead_lettered')).toBe(0);
}

test.each<[string, Partial<ConsumerOptions>]>([
  ['', {}],
  [' with batches', { batchSize: 5 }],
  [' with fair queues', { lanes: 2 }],
])(
  'during a provider outage%s, only occasional probes run, and all tasks complete after recovery',
  async (_what, options) => {
    const consumer = await consume(options);
    await provider.stop();
    await send(200);
    const { error } = await consumer.event('outage_began');
    expect(error).toMatch(/ECONNREFUSED.*\(node "Model"\)/);
    const { executions } = consumer.host;
    await consumer.holds(0, { stage: 'running' });
    const [before, began] = [executions.length, performance.now()];
    await pass(3);
    const tried = executions.slice(before).map(({ tasks }) => tasks);
    // At the start of an outage, at most one probe runs per second.
    expect(tried.length).toBeLessThanOrEqual((performance.now() - began) / 1000 + 1);
    // No task is used twice to probe whether the provider has recovered.
    expect(new Set(tried.flat()).size).toBe(tried.flat().length);
    await provider.start();
    await consumer.event('outage_ended');
    await untilDone(consumer, 200);
  },
);

test('no task is lost across repeated provider outages and a trigger restart', async () => {
  const first = await consume();
  provider.status = 529;
  await send(100);
  await first.event('outage_began');
  await first.close();
  const second = await consume();
  await second.event('outage_began');
  for (let round = 0; round < 2; round += 1) {
    await second.holds(0, { stage: 'running' });
    second.happened.length = 0;
    provider.spared = 5;
    await second.event('outage_ended');
    await untilDone(second, 5);
    await second.event('outage_began');
  }
  provider.status = 200;
  await eventually(() => expect(provider.served.size).toBe(100));
  expect(await world.plain.depth('work.dead')).toMatchObject({ ready: 0 });
});

test('the tasks of an outage are not dead-lettered if the provider fails again after a brief recovery', async () => {
  const consumer = await consume();
  provider.status = 503;
  await send(15);
  await consumer.event('outage_began');
  await consumer.holds(0, { stage: 'running' });
  consumer.happened.length = 0;
  provider.spared = 1;
  await consumer.event('outage_began');
  provider.status = 200;
  await untilDone(consumer, 15);
});

test('during an outage, a task that exceeds Max Snooze Time uses up its attempts and is dead-lettered', async () => {
  const retry = { baseMs: 100, factor: 1, attempts: 5, maxSnoozeMs: 2000 };
  const consumer = await consume({ retry });
  provider.status = 500;
  await send(3);
  await consumer.event('outage_began');
  await consumer.event('settled', ({ result }) => result.kind === 'dead_lettered');
});

test('full concurrency is restored after an outage, even on a single-active-consumer queue', async () => {
  const args = { 'x-queue-type': 'quorum', 'x-single-active-consumer': true };
  await world.plain.declare('work', args);
  const consumer = await consume({ topology: { queue: 'work', mode: 'use_existing' } });
  provider.status = 529;
  await send(100);
  await consumer.event('outage_began');
  // The deliveries that arrived before the outage leave one by one, each after a trial.
  await consumer.until(({ deliveries }) => deliveries.length <= 1);
  provider.status = 200;
  await consumer.event('outage_ended');
  let answer = () => {};
  provider.answers = new Promise<void>((resolve) => (answer = resolve));
  await send(50, world, 'more');
  await consumer.holds(20, { stage: 'running' });
  await pass(1);
  // Allow one message above the prefetch: the AMQP consumer that fetched probe tasks during the outage may still hold a
  // message.
  expect(await world.plain.unacked('work')).toBeLessThanOrEqual(21);
  answer();
  await untilDone(consumer, 150);
});

test('an outage caused by HTTP 401 errors ends soon after the provider recovers, even with a long retry delay', async () => {
  const consumer = await consume({ retry: { baseMs: 3_600_000, capMs: 3_600_000 } });
  provider.status = 401;
  await send(50);
  await consumer.event('outage_began');
  const shown = async () => (await collectSnapshot(world.redis, world.broker)).queues[0]?.outage;
  const outage = await until('the outage', shown);
  expect(outage).toEqual({ since: expect.any(String) as string, error: 'no (node "Model")' });
  provider.status = 200;
  await consumer.event('outage_ended');
  await eventually(async () => expect(await shown()).toBeUndefined());
});

test('bad tasks are dead-lettered without an outage, even if their trigger restarts after the good tasks', async () => {
  const host = () =>
    new TestHost(([item]) =>
      item?.task_id.startsWith('bad') ? failure({ httpStatus: 500 }) : { kind: 'succeeded' },
    );
  const first = await world.consume({ retry: { baseMs: 86_400_000, capMs: 86_400_000 } }, host());
  const countOf = ({ happened }: RunningConsumer, kind: string) =>
    happened.filter((one) => one.name === 'settled' && one.event.result.kind === kind).length;
  await send(5, world, 'bad');
  await first.event('settled', () => countOf(first, 'retried') >= 5);
  await send(1);
  await untilDone(first, 1);
  await first.close();
  const second = await world.consume(QUICK, host());
  await withRedis(world.redis, async (redis) =>
    retryQueueNow(redis, await queueIdOfQueue(redis, 'work')),
  );
  const hasOutage = () => second.happened.some(({ name }) => name === 'outage_began');
  await second.event('settled', () => hasOutage() || countOf(second, 'dead_lettered') === 5);
  expect(hasOutage()).toBe(false);
});
