import { QueueCounters } from '../../../src/queues/counters';
import { UnavailableError } from '../../../src/core/errors';
import { Jobs } from '../../../src/core/jobs';
import { ClosedError } from '../../../src/core/retryWhileUnavailable';
import type { RedisClient } from '../../../src/redis/client';
import { Keys } from '../../../src/redis/keys';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

test('queue counter updates are retried while Redis is unavailable, until the client is closed', async () => {
  const away = new UnavailableError('unreachable', 'away', 'Wait.');
  const run = jest.fn().mockRejectedValue(new ClosedError('closed'));
  run.mockRejectedValueOnce(away).mockRejectedValueOnce(away);
  const redis = { keys: new Keys('any'), run } as unknown as RedisClient;
  const jobs = new Jobs({ onError: () => undefined });
  const counters = new QueueCounters(redis, 'q', (ms) => jobs.request('counters', ms));
  jobs.add(
    'counters',
    counters.job(() => ({ running: 0, all: 0 })),
  );
  counters.endUnknown();
  await jest.advanceTimersByTimeAsync(1000);
  await jobs.stop();
  await jest.advanceTimersByTimeAsync(60_000);
  expect(run).toHaveBeenCalledTimes(3);
});
