import { ClosedError } from '../../../../../src/base/core/errors';
import {
  Deliveries,
  type DeliveriesContext,
} from '../../../../../src/engine/consumer/delivery/deliveries';
import { consumerSchema } from '../../../../../src/base/domain/settings';
import type { Delivery } from '../../../../../src/base/domain/message';

const delivery: Delivery = {
  body: Buffer.from('{"task_id":"a","intent":"x"}'),
  properties: { messageId: 'a' },
  headers: { 'x-swarm-claims': 'claim:1', traceparent: 'mine' },
  exchange: '',
  routingKey: 'work',
  redelivered: false,
  tag: { epoch: 1, number: 1 },
};

interface Faults {
  readonly verified?: Error;
  readonly deadLetter?: Error;
}

/**
 * Creates a `Deliveries` instance with the given faults. `seen` records its events, dead letters and channel restarts.
 */
function failing({ verified, deadLetter }: Faults) {
  const seen: unknown[] = [];
  const settlement = {
    deadLetterUnrecorded: ({ headers }: Delivery, { message }: { message: string }) => {
      if (deadLetter) return Promise.reject(deadLetter);
      seen.push(['dead letter', message, Object.keys(headers)]);
      return Promise.resolve({ kind: 'dead_lettered', reason: 'internal_error' });
    },
  };
  const ctx = {
    settings: consumerSchema.parse({ topology: { queue: 'work' } }),
    settlement,
    verified: () => (verified ? Promise.reject(verified) : Promise.resolve(delivery)),
    settled: (messageId: string) => seen.push(['settled', messageId]),
    emit: (name: string, { error }: { error: string }) => seen.push([name, error]),
  };
  const deliveries = new Deliveries(ctx as unknown as DeliveriesContext);
  const closing = new AbortController();
  const restart = () => void seen.push('restart');
  const channel = { ack: () => undefined, signal: closing.signal, restart };
  return { deliveries, channel, seen, closing };
}

test('a delivery whose verification throws is dead-lettered without its untrusted x-swarm headers', async () => {
  const { deliveries, channel, seen } = failing({ verified: new TypeError('no') });
  expect(await deliveries.verify(delivery, channel)).toBeUndefined();
  expect(seen).toEqual([
    ['internal_error', 'no'],
    ['dead letter', 'no', ['traceparent', 'x-swarm-rights']],
    ['settled', 'a'],
  ]);
  expect(deliveries.inFlight.size).toBe(0);
});

test('a delivery is not dead-lettered if its channel closes during verification', async () => {
  const { deliveries, channel, seen } = failing({ verified: new ClosedError('closed') });
  expect(await deliveries.verify(delivery, channel)).toBeUndefined();
  expect(seen).toEqual([]);
});

describe('a delivery that fails and cannot be dead-lettered', () => {
  beforeEach(() => jest.useFakeTimers());
  afterEach(() => jest.useRealTimers());

  const told = [
    ['internal_error', expect.any(String)],
    ['internal_error', expect.stringMatching(/is requeued: full/)],
  ];

  test('is reported as an error and requeued after 30 s', async () => {
    const { deliveries, channel, seen } = failing({ deadLetter: new RangeError('full') });
    // `process` fails because the mock context is incomplete.
    const processed = deliveries.process(delivery, channel);
    await jest.advanceTimersByTimeAsync(29_000);
    expect(seen).toEqual(told);
    await jest.advanceTimersByTimeAsync(1000);
    await processed;
    expect(seen).toEqual([...told, 'restart']);
  });

  test('does not hold up the later deliveries of its channel', async () => {
    const faults = { verified: new TypeError('no'), deadLetter: new RangeError('full') };
    const { deliveries, channel } = failing(faults);
    const use = jest.fn();
    const next = jest.fn();
    void deliveries.verifyAfter(Promise.resolve(), delivery, channel, use).then(next);
    await jest.advanceTimersByTimeAsync(1);
    expect(next).toHaveBeenCalled();
    expect(use).not.toHaveBeenCalled();
    expect(deliveries.inFlight.size).toBe(1);
  });

  test('does not keep a consumer from closing', async () => {
    const { deliveries, channel, seen, closing } = failing({ deadLetter: new RangeError('full') });
    const processed = deliveries.process(delivery, channel);
    await jest.advanceTimersByTimeAsync(1);
    closing.abort();
    await processed;
    expect(seen).toEqual(told);
  });
});
