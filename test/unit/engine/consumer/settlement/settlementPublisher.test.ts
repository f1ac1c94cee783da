import * as fc from 'fast-check';

import { failureContext } from '../../../../../src/engine/consumer/settlement/failureContext';
import {
  SettlementPublisher,
  type SettlementPublisherOptions,
} from '../../../../../src/engine/consumer/settlement/settlementPublisher';
import { RejectedError } from '../../../../../src/base/core/errors';
import { deadLetterIdOf } from '../../../../../src/base/messages/encode';
import type { Delivery, Outgoing } from '../../../../../src/base/domain/message';

const delivery: Delivery = {
  body: Buffer.from('{}'),
  properties: { messageId: 'm1', priority: 3, expiration: '300', userId: 'someone', type: 'x' },
  headers: { kept: 1, 'x-death': [{ count: 2 }], 'x-first-death-queue': 'q' },
  exchange: 'tasks',
  routingKey: 'extract.pdf',
  redelivered: false,
  tag: { epoch: 1, number: 1 },
};
const source = { reason: 'execution_failed' as const, message: 'no', queue: 'work', delivery };

test("a dead letter's failure header is valid JSON of at most 6 KiB for any error", async () => {
  const long = fc.string({ unit: 'binary', maxLength: 20_000 });
  await fc.assert(
    fc.property(
      long,
      long,
      fc.string({ unit: 'binary', maxLength: 2000 }),
      (message, stack, node) => {
        const text = failureContext({
          ...source,
          message,
          error: { name: node, message, stack, node },
          ran: true,
          history: JSON.stringify({ at: 'x', error: message, delay_ms: 1, counts: true }),
          workflow: { name: node },
        });
        expect(Buffer.byteLength(text)).toBeLessThanOrEqual(6 * 1024);
        expect(JSON.parse(text)).toMatchObject({ reason: 'execution_failed', queue: 'work' });
      },
    ),
    { numRuns: 50 },
  );
});

test('a long list of unmetered nodes is truncated to keep the failure header within 6 KiB', () => {
  const names = Array.from({ length: 20 }, () => '模'.repeat(100));
  const tokens = { input_tokens: 0, cached_tokens: 0, output_tokens: 0 };
  const usage = { calls: 0, ...tokens, cost_usd: null, unmetered_nodes: names };
  const text = failureContext({ ...source, ran: true, usage });
  expect(Buffer.byteLength(text)).toBeLessThanOrEqual(6 * 1024);
  expect(JSON.parse(text)).toMatchObject({ usage: { unmetered_nodes: names.slice(0, 3) } });
});

test('the dead letter of an invalid message has the same ID when the message is delivered again', () => {
  const again = { ...delivery, tag: { epoch: 2, number: 9 }, redelivered: true };
  const id = deadLetterIdOf(delivery, 'work');
  expect(deadLetterIdOf(again, 'work')).toBe(id);
  expect(deadLetterIdOf({ ...delivery, body: Buffer.from('[]') }, 'work')).not.toBe(id);
  expect(deadLetterIdOf(delivery, 'other')).not.toBe(id);
});

test("an oversized dead letter is republished once without the sender's headers, and fails if it is still too large", async () => {
  const sent: string[][] = [];
  const tooLarge = new RejectedError('too_large', 'The message cannot be encoded', 'Use fewer.');
  const publisher = new SettlementPublisher({
    publisher: {
      publish: ({ headers }: Outgoing) => {
        sent.push(Object.keys(headers));
        return Promise.reject(tooLarge);
      },
      checkExchange: () => Promise.resolve(),
    },
    queue: 'work',
    deadExchange: 'swarm.dead',
    payloads: { deadLettered: () => Promise.resolve() },
  } as unknown as SettlementPublisherOptions);
  const record = { deadId: 'd1', reason: 'execution_failed', failure: '{}' } as const;
  await expect(publisher.deadLetter(delivery, record)).rejects.toBe(tooLarge);
  expect(sent.map((names) => names.includes('kept'))).toEqual([true, false]);
});
