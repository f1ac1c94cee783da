import { STACK_LEVELS } from '../../../../src/base/core/depth';
import { browse } from '../../../../src/engine/deadLetters/browse';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { queueOf, replayed } from '../../../support/engine/deadLetters';
import { itemsOf } from '../../../support/engine/engineClient';
import { failingRuns, failure, SOON } from '../../../support/engine/failingRuns';
import { report } from '../../../support/engine/groups';
import {
  connectRaw,
  type Field,
  int64,
  long,
  nested,
  table,
} from '../../../support/clients/rawMessages';
import {
  NO_RETRY,
  TestHost,
  useServers,
  type RunningConsumer,
} from '../../../support/engine/world';

/*
 * Other AMQP clients write headers that JavaScript clients never do. A classic queue delivers them byte for byte, and
 * has no delivery limit that would end a message's redeliveries.
 */

const text = (value: string): Field => ['S', long(Buffer.from(value))];
const list = (...fields: Field[]): Field => [
  'A',
  long(Buffer.concat(fields.flat().map((part) => Buffer.from(part)))),
];
const fields = (...entries: [string, Field][]): Field => ['F', table(entries)];
const unprintable = fields(['toString', text('')], ['valueOf', text('')]);

const HEADERS: readonly [what: string, name: string, value: Field][] = [
  ["py-amqp's 64-bit integer", 'sent_at', ['L', int64(1_700_000_000_000n)]],
  ['that integer in a list', 'limits', list(['L', int64(-1n)])],
  ['a table at the depth limit', 'deep', ['F', nested(STACK_LEVELS - 1)]],
  ['a table that is too deep for JSON', 'deep', ['F', nested(9000)]],
  ['a table that is also too large to publish', 'deep', ['F', nested(20_000)]],
  ['a text that is too large to publish', 'large', text('x'.repeat(100_000))],
  ['a prototype', '__proto__', fields(['x-idempotency-key', unprintable])],
  [
    'bytes as a prototype',
    'odd',
    fields(['__proto__', ['x', long(int64(1n))]], ['0', unprintable]),
  ],
  ["a table like amqplib's type annotation", 'odd', fields(['!', text('unknown')])],
  [
    'a table like a Buffer in JSON',
    'odd',
    fields(['type', text('Buffer')], ['data', list(unprintable)]),
  ],
  ["a malformed copy of RabbitMQ's own header", 'x-death', list(unprintable, text('none'))],
];

const world = useServers({ per: 'file' });
let neighbour: RunningConsumer;
beforeAll(async () => {
  neighbour = await world.consume({ queue: 'neighbour' });
});

/** Sends a task with one ordinary header and the given header. */
async function send(queue: string, name: string, value: Field) {
  const raw = await connectRaw(world.vhostUrl);
  const headers = table([
    ['customer', text('acme')],
    [name, value],
  ]);
  raw.publish(queue, '{"task_id":"a","intent":"work"}', { headers });
  expect(await raw.seen()).toBe(true);
  await raw.close();
}

let queues = 0;

test.each(HEADERS)(
  'a task whose header is %s is retried, waits, is dead-lettered and replayed, and disturbs no trigger',
  async (_what, name, value) => {
    const queue = `classic-${(queues += 1)}`;
    await world.plain.channel.assertQueue(queue);
    const ends = [{ kind: 'waiting' } as const, failure(), failure({ httpStatus: 404 })];
    const host = new TestHost(() => ends.shift() ?? { kind: 'succeeded' });
    const topology = { queue, mode: 'use_existing' } as const;
    const trigger = await world.consume({ queue, topology, retry: SOON }, host);
    const kindsOf = async (count: number) =>
      (await trigger.settled(count)).map(({ result }) => result.kind);

    await send(queue, name, value);
    expect(await kindsOf(1)).toEqual(['waiting']);
    const [item] = itemsOf(host) as [DeliveryItem];
    expect(item.swarm.message.headers).toMatchObject({ customer: 'acme' });
    await report(world, item, {
      kind: 'retry_later',
      afterMs: 100,
      counts: true,
      message: 'later',
    });
    expect(await kindsOf(4)).toEqual(['waiting', 'retried', 'retried', 'dead_lettered']);

    const dead = queueOf(world, `${queue}.dead`);
    expect((await browse(dead, {})).deadLetters).toMatchObject([{ reason: 'execution_failed' }]);
    await replayed(world, {}, dead);
    expect((await kindsOf(5)).at(-1)).toBe('done');
    const events = [...trigger.happened, ...neighbour.happened];
    expect(events.filter((event) => /unavailable|internal_error/.test(event.name))).toEqual([]);
    await trigger.close();
  },
);

test('a header that is too deep is left out of the dead letter, and the other headers are kept', async () => {
  await world.plain.channel.assertQueue('deep');
  const topology = { queue: 'deep', mode: 'use_existing' } as const;
  const { settled } = await world.consume({ queue: 'deep', topology, ...NO_RETRY }, failingRuns(1));
  await send('deep', 'deep', ['F', nested(STACK_LEVELS)]);
  await settled(1);
  const headers = (await world.plain.take('deep.dead', 1))[0]?.headers ?? {};
  expect(Object.keys(headers)).not.toContain('deep');
  expect(headers).toMatchObject({ customer: 'acme', 'x-swarm-left-out': 'headers' });
});
