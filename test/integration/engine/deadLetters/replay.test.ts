import { HEADER } from '../../../../src/base/domain/names';
import { browse, browseWhole, getDeadLetter } from '../../../../src/engine/deadLetters/browse';
import { discard } from '../../../../src';
import type { DeadLetter } from '../../../../src/engine/deadLetters/deadLetter';
import { failure } from '../../../support/engine/failingRuns';
import { startFaultProxy } from '../../../support/network/faultProxy';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import {
  DEAD,
  queueOf,
  makeDeadLetters,
  QUEUE,
  replayed,
  runAll,
  timesOf,
  type FailingTask,
} from '../../../support/engine/deadLetters';

const world = useServers();

const TASKS: FailingTask[] = [
  { task_id: 'a', tenant: 'red', error: 'No such page' },
  { task_id: 'b', intent: 'extract', error: 'no such file' },
  { task_id: 'unreadable' },
  { task_id: 'c', tenant: 'red', error: 'key is gone' },
];

const NOT_JSON =
  'the body is not JSON; to accept other formats, set Message Format in Agent Swarm Trigger to Any';

const many = (count: number): FailingTask[] =>
  Array.from({ length: count }, (_, at) => ({ task_id: `t${at}`, error: 'no such page' }));

const sent = () => world.plain.depth(QUEUE);

describe('reading dead letters', () => {
  it('shows each task and its failure, and leaves the order and content of the queue unchanged after many reads', async () => {
    await makeDeadLetters(world, TASKS);
    const queue = queueOf(world);
    const first = await browse(queue, {});
    // Read more than 20 times, the default delivery limit of quorum queues since RabbitMQ 4.0.
    for (let look = 0; look < 25; look += 1) {
      expect(await browse(queue, { limit: 1 })).toEqual({
        ...first,
        deadLetters: first.deadLetters.slice(0, 1),
      });
    }
    expect(first).toMatchObject({ looked_at: 4, matched: 4 });
    expect(first.groups).toEqual({
      reason: { execution_failed: 3, not_json: 1 },
      intent: { summarise: 2, extract: 1, '(none)': 1 },
      tenant: { red: 2, '(none)': 2 },
      error: { ApiError: 3, [NOT_JSON]: 1 },
      causes: TASKS.map(({ error }) => ({
        cause: error === undefined ? `${NOT_JSON} (not_json)` : `HTTP 404: ${error}`,
        count: 1,
        first: expect.stringMatching(/Z$/),
        last: expect.stringMatching(/Z$/),
      })),
    });
    expect(first.deadLetters[0]).toEqual({
      id: expect.any(String),
      queue: QUEUE,
      key: 'a',
      task_id: 'a',
      intent: 'summarise',
      ref: null,
      tenant: 'red',
      group_id: null,
      reason: 'execution_failed',
      cause: 'HTTP 404: No such page',
      message: 'No such page',
      error: 'ApiError',
      http_status: 404,
      node: null,
      workflow: 'a test',
      workflow_id: null,
      execution: null,
      attempts: [{ at: expect.any(String), error: 'No such page' }],
      first_seen: expect.stringMatching(/Z$/),
      failed_at: expect.stringMatching(/Z$/),
      bytes: expect.any(Number),
    });
    const [whole] = (await browseWhole(queue, { filter: { key: 'a' } })).deadLetters;
    expect(whole).toMatchObject({
      body: { task_id: 'a', intent: 'summarise', tenant: 'red' },
      body_is: 'json',
      stack: 'at a.ts:1',
      headers: { [HEADER.reason]: 'execution_failed' },
    });
    expect(await getDeadLetter(queue, first.deadLetters[2]?.id ?? '')).toMatchObject({
      reason: 'not_json',
      task_id: null,
      key: null,
      body: 'no json',
      body_is: 'text',
    });
    expect(await getDeadLetter(queue, 'another')).toBeUndefined();
    const messages = await world.plain.drain(DEAD);
    expect(messages.map(({ properties }) => properties.messageId as string)).toEqual(
      first.deadLetters.map(({ id }) => id),
    );
    expect(messages.map(({ text }) => text)).toEqual(
      TASKS.map(({ error, ...task }) =>
        error === undefined ? 'no json' : JSON.stringify({ intent: 'summarise', ...task }),
      ),
    );
  });

  it('preserves the order of 40 messages, even when a read stops partway through the queue', async () => {
    await makeDeadLetters(world, many(40));
    const queue = queueOf(world);
    const names = many(40).map(({ task_id }) => task_id);
    for (const limit of [3, 25, 12, 40]) {
      const { deadLetters } = await browse(queue, { limit, untilLimit: true });
      expect(deadLetters.map(({ key }) => key)).toEqual(names.slice(0, limit));
    }
    const done = await replayed(world, { filter: { error: 'nothing like it' } });
    expect(done).toMatchObject({ looked_at: 40, matched: 0 });
    const messages = await world.plain.drain(DEAD);
    expect(messages.map(({ body }) => (body as FailingTask).task_id)).toEqual(names);
  });

  it('filters by reason, intent, tenant, error, key and age', async () => {
    await makeDeadLetters(world, TASKS);
    const expected: [Parameters<typeof browse>[1]['filter'], string[]][] = [
      [{ reasons: ['not_json', 'crash_loop'] }, ['unreadable']],
      [{ intent: 'extract' }, ['b']],
      [{ tenant: 'red' }, ['a', 'c']],
      [{ error: 'NO SUCH' }, ['a', 'b']],
      [{ error: 'apierror', tenant: 'red' }, ['a', 'c']],
      [{ key: 'c' }, ['c']],
      [{ newerThanMs: 600_000 }, ['a', 'b', 'unreadable', 'c']],
      [{ olderThanMs: 600_000 }, []],
    ];
    for (const [filter, found] of expected) {
      const { deadLetters } = await browse(queueOf(world), { filter });
      expect([filter, deadLetters.map(({ task_id }) => task_id ?? 'unreadable')]).toEqual([
        filter,
        found,
      ]);
    }
  });
});

describe('replaying dead letters', () => {
  it('resets the attempt count of a task, and adds headers that identify its dead letter', async () => {
    await makeDeadLetters(world, TASKS);
    const [deadLetter] = (await browse(queueOf(world), { filter: { key: 'a' } })).deadLetters;
    const dry = await replayed(world, { filter: { key: 'a' }, dryRun: true });
    expect(dry).toMatchObject({ looked_at: 4, matched: 1, replayed: 0, failed: 0 });
    expect(await sent()).toMatchObject({ ready: 0 });
    await world.plain.waitForDepth(DEAD, 4);

    const done = await replayed(world, { filter: { ids: [deadLetter?.id ?? ''] } });
    expect(done).toMatchObject({ matched: 1, replayed: 1, failed: 0, problem: null });
    await world.plain.waitForDepth(DEAD, 3);
    const [message] = await world.plain.drain(QUEUE);
    expect(message?.text).toBe('{"intent":"summarise","task_id":"a","tenant":"red"}');
    expect(message?.headers).toMatchObject({
      [HEADER.replays]: deadLetter?.id,
      [HEADER.replayedFrom]: DEAD,
      [HEADER.replayBatch]: done.batch,
      [HEADER.replayedAt]: expect.stringMatching(/Z$/),
    });
    for (const ended of [HEADER.failure, HEADER.reason, HEADER.attempt]) {
      expect(message?.headers).not.toHaveProperty(ended);
    }
    await world.plain.publish(QUEUE, message?.content, {
      ...message?.properties,
      headers: message?.headers,
    });
    const { settled, items } = await runAll(world);
    await settled(1);
    expect(items()).toMatchObject([{ task_id: 'a', swarm: { attempt: 1 } }]);
  });

  it('sends edited tasks to another queue, and keeps a dead letter if the edit yields an invalid task', async () => {
    await makeDeadLetters(world, TASKS);
    const { settled, items } = await runAll(world, 'slow');
    const done = await replayed(world, {
      to: 'slow',
      edit: { ref: 'pg:pages/7', tenant: null, data: { depth: { most: 2 } } },
    });
    expect(done).toMatchObject({ matched: 4, replayed: 3, failed: 1 });
    expect(done.problem).toMatch(
      /^Edit results in an invalid task: task_id is missing\. Include a valid task_id in the edit\.$/,
    );
    expect(done.groups.reason).toEqual({ execution_failed: 3 });
    await settled(3);
    expect(items().map(({ task_id, ref, tenant, data }) => [task_id, ref, tenant, data])).toEqual(
      ['a', 'b', 'c'].map((id) => [id, 'pg:pages/7', null, { depth: { most: 2 } }]),
    );
    const { deadLetters } = await browse(queueOf(world), {});
    expect(deadLetters.map(({ reason }) => reason)).toEqual(['not_json']);
  });

  it('sends each task once when two replays run at the same time', async () => {
    await makeDeadLetters(world, many(60));
    const [one, two] = await Promise.all([replayed(world, {}), replayed(world, {})]);
    expect((one?.replayed ?? 0) + (two?.replayed ?? 0)).toBe(60);
    await world.plain.waitForDepth(DEAD, 0);
    expect(await sent()).toMatchObject({ ready: 60 });
    const { settled, items } = await runAll(world);
    await settled(60);
    expect(Object.values(timesOf(items().map(({ task_id: id }) => id)))).toEqual(
      Array<number>(60).fill(1),
    );
  });

  it('runs every task exactly once if the connection is lost and the replay is repeated', async () => {
    await makeDeadLetters(world, many(60));
    const proxy = await startFaultProxy({ port: world.broker.hosts[0]?.port ?? 0 });
    const broker = { ...world.broker, hosts: [{ host: proxy.host, port: proxy.port }] };
    // Throttle the replay, so that it is still running when the test cuts the connection after the first five tasks.
    const interrupted = replayed(world, { perSecond: 10 }, { broker, queue: DEAD });
    const error = interrupted.then(
      () => undefined,
      (cause: unknown) => cause as Error,
    );
    while ((await sent()).ready < 5);
    proxy.cut();
    expect((await error)?.message).toMatch(/\d+ dead letters were already replayed/);
    await proxy.stop();
    // Wait until RabbitMQ has requeued the unacked messages of the lost connection.
    await world.plain.waitForUnacked(DEAD, 0);
    const again = await replayed(world, {});
    expect(again.failed).toBe(0);
    await world.plain.waitForDepth(DEAD, 0);
    const { ready } = await sent();
    expect(ready).toBeGreaterThanOrEqual(60);
    const { settled, items } = await runAll(world);
    await settled(ready);
    expect(items()).toHaveLength(60);
    expect(new Set(items().map(({ task_id: id }) => id)).size).toBe(60);
  });

  it('respects the given rate and maximum count', async () => {
    await makeDeadLetters(world, many(12));
    const began = performance.now();
    expect(await replayed(world, { perSecond: 20, limit: 10 })).toMatchObject({ replayed: 10 });
    expect(performance.now() - began).toBeGreaterThan(440);
    await world.plain.waitForDepth(DEAD, 2);
    const { deadLetters } = await browse(queueOf(world), {});
    expect(deadLetters.map(({ key }) => key)).toEqual(['t10', 't11']);
  });

  it('terminates even if the replayed tasks are immediately dead-lettered again', async () => {
    await makeDeadLetters(world, many(5));
    const failing = new TestHost(() => ({
      kind: 'failed',
      error: { name: 'E', message: 'no', httpStatus: 404 },
    }));
    const { settled } = await world.consume({ queue: QUEUE, ...NO_RETRY }, failing);
    expect(await replayed(world, { perSecond: 10 })).toMatchObject({ replayed: 5, looked_at: 5 });
    await settled(5);
    await world.plain.waitForDepth(DEAD, 5);
  });

  it('works for tasks that RabbitMQ itself dead-lettered', async () => {
    await (await world.consume({ queue: QUEUE })).close();
    await world.plain.publish(
      QUEUE,
      { task_id: 'late', intent: 'summarise' },
      { messageId: 'm', expiration: '20' },
    );
    await world.plain.waitForDepth(DEAD, 1);
    expect((await browse(queueOf(world), {})).deadLetters).toMatchObject([
      { id: 'm', queue: QUEUE, key: 'late', reason: 'expired', failed_at: expect.any(String) },
    ]);
    expect(await replayed(world, {})).toMatchObject({ replayed: 1 });
    const { settled, items } = await runAll(world);
    await settled(1);
    expect(items()).toMatchObject([{ task_id: 'late' }]);
  });

  it('can remove an expired deadline so that the task runs', async () => {
    const deadline = new Date(Date.now() - 1000).toISOString();
    const { settled, close } = await world.consume({ queue: QUEUE });
    await world.plain.publish(QUEUE, { task_id: 'late', intent: 'summarise', deadline });
    await settled(1);
    await close();
    expect(await replayed(world, { withoutDeadline: true })).toMatchObject({ replayed: 1 });
    const again = await runAll(world);
    await again.settled(1);
    expect(again.items()).toMatchObject([{ task_id: 'late', deadline: null }]);
  });

  it('keeps the "deadline" field of a third-party message when deadlines are removed', async () => {
    const settings = { queue: QUEUE, message: { format: 'any' }, retry: { attempts: 1 } } as const;
    const { settled, close } = await world.consume(settings, new TestHost(() => failure()));
    const order = { order: 7, deadline: 'Friday' };
    await world.plain.publish(QUEUE, order);
    await settled(1);
    await close();
    expect(await replayed(world, { withoutDeadline: true })).toMatchObject({ replayed: 1 });
    expect((await world.plain.take(QUEUE, 1))[0]?.body).toEqual(order);
  });
});

describe('discarding dead letters', () => {
  it('emits and deletes only the dead letters that match the filter', async () => {
    await makeDeadLetters(world, TASKS);
    const returned: DeadLetter[] = [];
    const emit = (deadLetter: DeadLetter) => void returned.push(deadLetter);
    const filter = { tenant: 'red' };
    const dry = await discard(queueOf(world), { filter, dryRun: true }, emit);
    expect([dry, returned]).toEqual([expect.objectContaining({ matched: 2, discarded: 0 }), []]);
    const done = await discard(queueOf(world), { filter }, emit);
    expect(done).toMatchObject({ looked_at: 4, matched: 2, discarded: 2 });
    expect(returned).toMatchObject([{ key: 'a', body: { tenant: 'red' } }, { key: 'c' }]);
    const { deadLetters } = await browse(queueOf(world), {});
    expect(deadLetters.map(({ task_id }) => task_id)).toEqual(['b', null]);
  });

  it('deletes nothing if emitting a dead letter throws', async () => {
    await makeDeadLetters(world, many(3));
    let count = 0;
    const emit = () => {
      count += 1;
      if (count === 2) throw new Error('the disk is full');
    };
    await expect(discard(queueOf(world), {}, emit)).rejects.toThrow('the disk is full');
    await world.plain.waitForDepth(DEAD, 3);
  });
});
