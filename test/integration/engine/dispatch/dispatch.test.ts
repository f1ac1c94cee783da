import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { dispatch, type DispatchResult } from '../../../../src/engine/dispatch/dispatch';
import type { DispatchRequest } from '../../../../src/engine/dispatch/request';
import { redisSchema, type DispatchOptions } from '../../../../src/base/domain/settings';
import { loadPayload } from '../../../../src/engine/payloads/payloads';
import { withRedisOf, RedisClient } from '../../../../src/base/redis/client';
import { KnownTasks } from '../../../../src/engine/tasks/lookup/knownTasks';
import { itemsOf } from '../../../support/engine/engineClient';
import { freePort } from '../../../support/process/freePort';
import { useServers } from '../../../support/engine/world';

const toQueue = { kind: 'queue', queue: 'work' } as const;

describe('dispatch', () => {
  const world = useServers({ per: 'file' });
  let redis: RedisClient;

  beforeAll(async () => {
    redis = await RedisClient.open(world.redis, 'fail_fast');
    await world.plain.declare('work');
  });

  afterAll(() => redis.close());

  afterEach(() => world.plain.drain('work'));

  const send = (
    requests: DispatchRequest[],
    settings?: DispatchOptions,
  ): Promise<DispatchResult[]> =>
    withPublisher(world.broker, (publisher) =>
      dispatch({
        count: requests.length,
        request: (index) => requests[index] as DispatchRequest,
        origin: () => Promise.resolve('event'),
        isKnown: new KnownTasks((act) => act(redis), world.broker.vhost).isKnown,
        publisher,
        settings,
        withRedis: (act) => act(redis),
      }),
    );

  const one = (more: Partial<DispatchRequest>): DispatchRequest => ({
    to: toQueue,
    intent: 'extract',
    ...more,
  });

  it('keeps the order of 1,000 items, in the results and in the queue', async () => {
    const requests = Array.from({ length: 1000 }, (_, index) => one({ taskId: `t${index}` }));
    const results = await send(requests, { window: 50 });
    const ids = requests.map(({ taskId }) => taskId);
    expect(results.map((result) => result.ok && result.task_id)).toEqual(ids);
    const messages = await world.plain.take('work', 1000);
    expect(messages.map(({ body }) => (body as { task_id: string }).task_id)).toEqual(ids);
  });

  it.each([
    ['', 'ABA', 'ABA'],
    ['', 'AABBA', 'ABA'],
    ['A', 'BA', 'BA'],
    ['A', 'AAB', 'B'],
  ])(
    'drops consecutive duplicates with the same key: if the tasks [%s] have run and [%s] are sent, then [%s] will run',
    async (earlier, updates, expected) => {
      const to = { kind: 'queue', queue: `updates ${updates}` } as const;
      const consumer = await world.consume({ queue: to.queue });
      const sendRefs = (refs: string) =>
        send(
          Array.from(refs, (ref) => one({ to, ref, deduplicateBy: 'custom', customKey: 'row' })),
        );
      await sendRefs(earlier);
      await consumer.settled(earlier.length);
      const results = await sendRefs(updates);
      await consumer.settled(earlier.length + updates.length);
      await consumer.close();
      expect(
        itemsOf(consumer.host)
          .map(({ ref }) => ref)
          .join(''),
      ).toBe(earlier + expected);
      const unmarked = results.map((result, at) => ('duplicate' in result ? '' : updates[at]));
      expect(unmarked.join('')).toBe(expected);
    },
  );

  it('publishes tasks with the same key in order, even if some must first store their data in Redis', async () => {
    const sizes = [100_000, 1, 200_000, 70_000, 2];
    await send(
      sizes.map((size) =>
        one({
          taskId: `${size}`,
          data: { text: 'x'.repeat(size) },
          deduplicateBy: 'custom',
          customKey: 'row',
        }),
      ),
    );
    const messages = await world.plain.take('work', sizes.length);
    expect(messages.map(({ body }) => Number((body as { task_id: string }).task_id))).toEqual(
      sizes,
    );
  });

  it('marks a task as a duplicate if it was dispatched before', async () => {
    const to = { kind: 'queue', queue: 'asked twice' } as const;
    const consumer = await world.consume({ queue: to.queue });
    const task = one({ to, ref: 'r' });
    for (const result of await send([task, task])) expect(result).not.toHaveProperty('duplicate');
    await consumer.settled(2);
    const [again, andAgain, third] = await send([task, task, task]);
    expect([again, andAgain]).toMatchObject([{ duplicate: true }, { duplicate: true }]);
    expect(third).not.toHaveProperty('duplicate');
    await consumer.settled(5);
    expect(consumer.host.runs).toHaveLength(3);
    await consumer.close();
  });

  describe('large data', () => {
    const data = { text: 'ä'.repeat(40_000) };

    it('stays in Redis when one queue of an exchange rejects the message and another one receives it', async () => {
      const limit = { 'x-max-length': 1, 'x-overflow': 'reject-publish' };
      await world.plain.declare('audit', { 'x-queue-type': 'classic', ...limit });
      await world.plain.publish('audit', 'full');
      await world.plain.channel.assertExchange('both', 'fanout');
      for (const queue of ['audit', 'work']) {
        await world.plain.channel.bindQueue(queue, 'both', '');
      }
      const [result] = await send([one({ data, to: { kind: 'exchange', exchange: 'both' } })]);
      expect(result).toMatchObject({ ok: false, error: { code: 'nacked' } });
      const [message] = await world.plain.take('work', 1);
      const claim = message?.headers['x-swarm-claims'] as string;
      expect(await loadPayload(redis, claim)).toMatchObject({ payload: { value: data } });
    });

    it('is not left in Redis when its message could not be published', async () => {
      await world.keys.clear();
      const full = { kind: 'queue', queue: 'full' } as const;
      const limit = { 'x-max-length': 1, 'x-overflow': 'reject-publish' };
      await world.plain.declare(full.queue, { 'x-queue-type': 'classic', ...limit });
      await world.plain.publish(full.queue, 'first');
      const results = await send([
        one({ data, to: full }),
        one({ data, to: { kind: 'queue', queue: 'nowhere' } }),
        one({ data, to: { kind: 'exchange', exchange: 'missing' } }),
        one({ data, intent: '' }),
      ]);
      expect(results[0]).toMatchObject({ error: { code: 'nacked' } });
      expect(results.map(({ ok }) => ok)).toEqual([false, false, false, false]);
      // The client writes the signing secrets back every few seconds, so they can reappear after `clear`.
      const left = await world.keys.keys();
      expect(left.filter((key) => !key.endsWith(':signing-keys'))).toEqual([]);
    });

    it('cannot be dispatched while Redis is unavailable, but other items are still sent', async () => {
      const unavailable = redisSchema.parse({
        kind: 'standalone',
        host: '127.0.0.1',
        port: await freePort(),
      });
      const results = await withPublisher(world.broker, (publisher) =>
        dispatch({
          count: 2,
          request: (index) => (index === 0 ? one({ data }) : one({ taskId: 'small' })),
          publisher,
          withRedis: withRedisOf(unavailable),
        }),
      );
      expect(results).toMatchObject([
        { ok: false, error: { name: 'UnavailableError', code: 'unreachable' } },
        { ok: true, task_id: 'small' },
      ]);
    });
  });

  describe('with "Max Queue Length"', () => {
    const sendTo = async (to: DispatchRequest['to'], count = 1) => {
      const results = await send(Array<DispatchRequest>(count).fill(one({ to })), {
        maxQueueLength: 5,
      });
      return results.map((result) => (result.ok ? 'sent' : result.error)) as (string | Error)[];
    };
    const full = expect.objectContaining({ code: 'queue_full' }) as Error;

    it.each([
      ['a queue', { documents: 3 }],
      ['a queue with fair queues', { pages: 1, 'pages.lane.0': 1, 'pages.lane.1': 1 }],
    ])('fills %s up to the limit, and sends nothing beyond it', async (_which, filled) => {
      for (const [queue, count] of Object.entries(filled)) {
        await world.plain.declare(queue);
        for (let task = 0; task < count; task += 1) await world.plain.publish(queue, 'old');
      }
      const [queue = ''] = Object.keys(filled);
      expect(await sendTo({ kind: 'queue', queue }, 4)).toEqual(['sent', 'sent', full, full]);
    });

    it('reports a missing queue by name, and rejects an exchange as the destination', async () => {
      expect(await sendTo({ kind: 'queue', queue: 'nowhere' })).toMatchObject([
        { code: 'not_found', message: expect.stringMatching(/Queue "nowhere" does not exist/) },
      ]);
      expect(await sendTo({ kind: 'exchange', exchange: 'amq.topic' })).toMatchObject([
        { message: expect.stringContaining('Max Queue Length') },
      ]);
    });
  });
});
