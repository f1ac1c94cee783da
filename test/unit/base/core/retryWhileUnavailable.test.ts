import { ClosedError, RejectedError, UnavailableError } from '../../../../src/base/core/errors';
import { retryWhileUnavailable } from '../../../../src/base/core/retryWhileUnavailable';
import { SharedPool } from '../../../../src/base/core/sharedPool';
import { Semaphore } from '../../../../src/base/core/semaphore';
import { sleep, withTimeout } from '../../../../src/base/core/timers';

const away = (message = 'away') => new UnavailableError('unreachable', message, 'wait');
const refused = () => new RejectedError('conflict', 'no', 'change it');

afterEach(() => jest.useRealTimers());

test('a request is retried while its server is unavailable, and each failure is reported', async () => {
  let attempts = 0;
  const reported: string[] = [];
  const answer = await retryWhileUnavailable(
    () => (++attempts < 3 ? Promise.reject(away()) : Promise.resolve('here')),
    { onUnavailable: (error) => reported.push(error.message) },
  );
  expect([answer, attempts, reported]).toEqual(['here', 3, ['away', 'away']]);
});

test('a request that the server rejects is retried only if the "refused" option is set to "wait"', async () => {
  await expect(retryWhileUnavailable(() => Promise.reject(refused()))).rejects.toThrow('no');
  let attempts = 0;
  const act = () => (++attempts < 2 ? Promise.reject(refused()) : Promise.resolve(attempts));
  expect(await retryWhileUnavailable(act, { refused: 'wait' })).toBe(2);
});

test('aborting the signal stops the retries immediately', async () => {
  const stop = new AbortController();
  const waiting = retryWhileUnavailable(() => Promise.reject(away()), {
    signal: stop.signal,
    onUnavailable: () => stop.abort(),
  });
  await expect(waiting).rejects.toThrow(ClosedError);
  await sleep(60_000, stop.signal);
});

test('retrying stops with the last error when the time limit leaves no time for another attempt', async () => {
  let attempts = 0;
  const act = () => Promise.reject(away(`away ${++attempts}`));
  jest.useFakeTimers();
  const retrying = retryWhileUnavailable(act, { limitMs: 400 });
  // Backoffs of 50, 100 and 200 ms allow four attempts.
  await Promise.all([expect(retrying).rejects.toThrow(/^away 4$/), jest.runAllTimersAsync()]);
});

test('the pause between retries grows to at most 2 s', async () => {
  jest.useFakeTimers();
  const times: number[] = [];
  const act = () => (times.push(Date.now()) < 10 ? Promise.reject(away()) : Promise.resolve());
  await Promise.all([retryWhileUnavailable(act), jest.runAllTimersAsync()]);
  expect(Number(times[9]) - Number(times[8])).toBe(2000);
});

test('withTimeout rejects only a promise that is still pending at its limit', async () => {
  await expect(withTimeout(1, new Promise(() => undefined), away)).rejects.toThrow('away');
  expect(await withTimeout(60_000, Promise.resolve(1), away)).toBe(1);
});

describe('a shared connection pool', () => {
  const loggedPool = (maxUsers?: number) => {
    const log: string[] = [];
    const pool = new SharedPool<string, string>({
      name: (settings) => settings,
      maxUsers,
      open(settings) {
        log.push(`open ${settings}`);
        return settings === 'bad' ? Promise.reject(away()) : Promise.resolve(settings);
      },
      close(resource) {
        log.push(`close ${resource}`);
        return Promise.resolve();
      },
    });
    return { log, pool };
  };
  const nothing = () => Promise.resolve();

  test('tries to connect again for the next caller after a connection failed to open', async () => {
    const { log, pool } = loggedPool();
    await expect(pool.use('bad', nothing)).rejects.toThrow('away');
    await expect(pool.use('bad', nothing)).rejects.toThrow('away');
    expect(log).toEqual(['open bad', 'open bad']);
  });

  test('opens a second connection when the first reaches maxUsers, and closes each when its last user releases it', async () => {
    const { log, pool } = loggedPool(2);
    const [first, second, third] = await Promise.all(['a', 'a', 'a'].map((it) => pool.take(it)));
    expect(log).toEqual(['open a', 'open a']);
    await first?.release();
    await third?.release();
    expect(log).toEqual(['open a', 'open a', 'close a']);
    await second?.release();
    expect(log).toHaveLength(4);
  });
});

test('a semaphore passes its permit on when the holder fails or hangs for 5 s', async () => {
  jest.useFakeTimers();
  const turns = new Semaphore(1);
  const log: string[] = [];
  const act = (name: string, work: Promise<void>) =>
    turns.run(() => {
      log.push(name);
      return work;
    });
  void act('hangs', new Promise(() => undefined));
  const failed = expect(act('fails', Promise.reject(away()))).rejects.toThrow('away');
  const last = act('last', Promise.resolve());
  await jest.advanceTimersByTimeAsync(4999);
  expect(log).toEqual(['hangs']);
  await jest.advanceTimersByTimeAsync(1);
  await failed;
  await last;
  expect(log).toEqual(['hangs', 'fails', 'last']);
  jest.useRealTimers();
});

test('a heavy operation waits for enough permits, and lighter ones do not overtake it', async () => {
  const semaphore = new Semaphore(4);
  const started: string[] = [];
  let end!: () => void;
  const runs = [
    semaphore.run(() => new Promise<void>((resolve) => (end = resolve)), 2),
    semaphore.run(async () => void started.push('heavy'), 4),
    semaphore.run(async () => void started.push('light')),
  ];
  await Promise.resolve();
  expect(started).toEqual([]);
  end();
  await Promise.all(runs);
  expect(started).toEqual(['heavy', 'light']);
});
