import { QueueCounters } from '../../../../src/engine/queues/counters';
import { ClosedError, UnavailableError } from '../../../../src/base/core/errors';
import { Jobs } from '../../../../src/base/core/jobs';
import type { RedisClient } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

function countersWith(run: jest.Mock) {
  const redis = { keys: new Keys('any'), run } as unknown as RedisClient;
  const jobs = new Jobs({ onError: () => undefined });
  const counters = new QueueCounters(redis, 'q', (ms) => jobs.request('counters', ms));
  jobs.add(
    'counters',
    counters.job(() => ({ running: 0, all: 0 })),
  );
  return { jobs, counters };
}

const AWAY = new UnavailableError('unreachable', 'away', 'Wait.');
const REQUEUED = { kind: 'requeued', delayMs: 800 } as const;

test('queue counter updates are retried while Redis is unavailable, until the client is closed', async () => {
  const run = jest.fn().mockRejectedValue(new ClosedError('closed'));
  run.mockRejectedValueOnce(AWAY).mockRejectedValueOnce(AWAY);
  const { jobs, counters } = countersWith(run);
  counters.endUnknown();
  await jest.advanceTimersByTimeAsync(1000);
  await jobs.stop();
  await jest.advanceTimersByTimeAsync(60_000);
  expect(run).toHaveBeenCalledTimes(3);
});

describe('a requeued message', () => {
  test.each([
    ['with an ID', 'one'],
    ['without an ID', undefined],
  ])('%s is reported long before the shortest requeue delay ends', async (_kind, id) => {
    const run = jest.fn().mockResolvedValue(1);
    const { counters } = countersWith(run);
    // The arrival of the message has already scheduled the regular flush.
    counters.changed();
    counters.settled(id, REQUEUED);
    await jest.advanceTimersByTimeAsync(50);
    expect(run).toHaveBeenCalledTimes(1);
    await jest.advanceTimersByTimeAsync(60_000);
    expect(run).toHaveBeenCalledTimes(1);
  });

  test('shares its write with others, so that 1,000 requeues a second cause 20 writes', async () => {
    const run = jest.fn().mockResolvedValue(1);
    const { counters } = countersWith(run);
    for (let at = 0; at < 1000; at += 1) {
      counters.settled(`${at}`, REQUEUED);
      await jest.advanceTimersByTimeAsync(1);
    }
    expect(run).toHaveBeenCalledTimes(20);
  });

  test('is written again at the regular interval while Redis is unavailable', async () => {
    const run = jest.fn().mockRejectedValue(AWAY);
    const { counters } = countersWith(run);
    counters.settled('one', REQUEUED);
    await jest.advanceTimersByTimeAsync(50);
    counters.settled('two', REQUEUED);
    await jest.advanceTimersByTimeAsync(3000);
    expect(run).toHaveBeenCalledTimes(4);
  });
});
