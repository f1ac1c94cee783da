import { Sweeper } from '../../src';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

test('the exported Sweeper runs periodically until it is stopped, and then only on request', async () => {
  const sweep = jest.fn(() => Promise.resolve());
  const sweeper = new Sweeper(1000, sweep, jest.fn());
  await jest.advanceTimersByTimeAsync(2000);
  expect(sweep).toHaveBeenCalledTimes(2);

  sweeper.stop();
  await jest.advanceTimersByTimeAsync(5000);
  expect(sweep).toHaveBeenCalledTimes(2);

  sweeper.request();
  await jest.advanceTimersByTimeAsync(5000);
  expect(sweep).toHaveBeenCalledTimes(3);
});

test('the exported Sweeper reports a failed sweep, and schedules the next', async () => {
  const error = new Error('Redis is unavailable');
  const onError = jest.fn();
  const sweeper = new Sweeper(1000, (): Promise<void> => Promise.reject(error), onError);
  await jest.advanceTimersByTimeAsync(2000);
  sweeper.stop();
  expect(onError.mock.calls).toEqual([[error], [error]]);
});
