import { consumerSchema } from '../../../../../src/base/domain/settings';
import type { RedisClient } from '../../../../../src/base/redis/client';
import { OutageGate } from '../../../../../src/engine/consumer/admission/outageGate';
import type { Ticket } from '../../../../../src/engine/consumer/admission/ticket';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

test('trials start after 1, 4, 16 and then every 60 s, even with a retry delay of an hour', async () => {
  const retry = { baseMs: 3_600_000, capMs: 3_600_000 };
  const settings = consumerSchema.parse({ topology: { queue: 'work' }, retry });
  const gate = new OutageGate({
    redis: {} as unknown as RedisClient,
    queueId: 'q',
    settings,
    emit: jest.fn(),
    requestJob: jest.fn(),
  });
  const { signal } = new AbortController();
  const error = { name: 'Error', message: 'no', httpStatus: 503 };
  const waits: number[] = [];
  for (let key = 0; key < 15; key += 1) {
    const task = { key: `${key}`, arrivedAt: performance.now() };
    const entering = gate.enter({ task, signal, arrival: {} } as unknown as Ticket);
    await jest.runAllTimersAsync();
    const verdict = await entering;
    waits.push(performance.now() - task.arrivedAt);
    if (verdict.kind === 'pass')
      verdict.permit?.ran?.({ kind: 'ended', end: { kind: 'failed', error } });
  }
  // The first ten failures open the circuit.
  expect(waits.slice(10)).toEqual([1000, 4000, 16_000, 60_000, 60_000]);
});
