import { setImmediate as turn } from 'node:timers/promises';

import * as fc from 'fast-check';

import { Acks } from '../../../../src/base/rabbitmq/acks';

/**
 * Models RabbitMQ's set of unacked deliveries on a channel. Acking an unknown delivery tag throws, because RabbitMQ
 * would close the channel.
 */
class Channel {
  readonly unacked = new Set<number>();
  private last = 0;
  readonly acks = new Acks((tag, upTo) => {
    if (!this.unacked.has(tag)) throw new Error(`406 unknown delivery tag ${tag}`);
    for (const one of [...this.unacked]) {
      if (one === tag || (upTo && one < tag)) this.unacked.delete(one);
    }
  });

  deliver(count: number): void {
    for (let index = 0; index < count; index += 1) {
      this.unacked.add(++this.last);
      this.acks.delivered(this.last);
    }
  }
}

test('300,000 deliveries can be acked at the same time', async () => {
  const channel = new Channel();
  channel.deliver(300_000);
  for (let tag = 1; tag <= 300_000; tag += 1) channel.acks.ack(tag);
  await turn();
  expect(channel.unacked.size).toBe(0);
});

test('batched acks acknowledge exactly the requested deliveries, in any order', async () => {
  const step = fc.oneof(
    fc.record({ deliver: fc.integer({ min: 1, max: 5 }) }),
    // `ack` is an index into the list of unacked deliveries, not a delivery tag.
    fc.record({ ack: fc.nat({ max: 3 }) }),
    fc.record({ ackAgain: fc.nat({ max: 10 }) }),
    fc.constant({ flush: true }),
  );
  const turns = fc.array(fc.array(step, { maxLength: 12 }), { maxLength: 8 });
  await fc.assert(
    fc.property(turns, async (all) => {
      const channel = new Channel();
      const unacked: number[] = [];
      let last = 0;
      for (const steps of all) {
        for (const one of steps) {
          if ('deliver' in one) {
            channel.deliver(one.deliver);
            for (let index = 0; index < one.deliver; index += 1) unacked.push(++last);
          } else if ('ack' in one) {
            const [tag] = unacked.splice(one.ack, 1);
            if (tag !== undefined) channel.acks.ack(tag);
          } else if ('ackAgain' in one) {
            if (!unacked.includes(one.ackAgain)) channel.acks.ack(one.ackAgain);
          } else channel.acks.flush();
        }
        await turn();
        expect([...channel.unacked]).toEqual(unacked);
      }
    }),
  );
});

test('withheld acks are sent on release, and earlier ones at once', async () => {
  const channel = new Channel();
  channel.deliver(4);
  channel.acks.ack(2);
  channel.acks.withhold();
  for (const tag of [1, 4, 4]) channel.acks.ack(tag);
  await turn();
  expect([...channel.unacked]).toEqual([1, 3, 4]);
  channel.acks.release();
  expect([...channel.unacked]).toEqual([3]);
});
