import { brokerSchema } from '../../../../src/base/domain/settings';
import { DAY_MS } from '../../../../src/base/core/time';
import { executionResumer } from '../../../../src/engine/groups/continuation';
import { fanOut } from '../../../../src/engine/groups/fanOut';
import type { ClosedGroup } from '../../../../src/engine/groups/joins';
import { BrokerConnection } from '../../../../src/base/rabbitmq/connection';
import { publisherOf } from '../../../../src/base/rabbitmq/publisher';
import type { RedisClient, ScriptArgument } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import type { Script } from '../../../../src/base/redis/script';

/**
 * Repeats a fan-out whose group has already closed at its deadline, and returns the TTL requested for the group's
 * results, in ms.
 */
async function sendAgain(): Promise<number> {
  let keptMs = 0;
  const redis = {
    keys: new Keys('swarm'),
    run({ name }: Script, _keys: string[], args: ScriptArgument[]) {
      if (name === 'openGroup') keptMs = Number(args[4]);
      return Promise.resolve('closed');
    },
    ask: () => Promise.resolve(['1', null, '{"closed_by":"deadline"}']),
  } as unknown as RedisClient;
  await fanOut(
    {
      count: 1,
      request: () => ({ to: { kind: 'queue', queue: 'pages' }, intent: 'read' }),
      publisher: publisherOf(brokerSchema.parse({ hosts: [{ host: 'rabbit-1', port: 5672 }] })),
      withRedis: (act) => act(redis),
      place: 'Run in Parallel 0 0',
      origin: { name: 'execution 17' },
      settings: { deadlineMs: 5 * DAY_MS },
    },
    { installation: 'this n8n', asked: [] },
  );
  return keptMs;
}

afterEach(() => jest.useRealTimers());

test("a fan-out's results are kept beyond its deadline, in case the execution is still waiting for other fan-outs", async () => {
  expect(await sendAgain()).toBeGreaterThan(5 * DAY_MS);
});

test('repeating the fan-out of a closed group does not connect to RabbitMQ', async () => {
  const open = jest.spyOn(BrokerConnection, 'open').mockRejectedValue(new Error('is down'));
  await sendAgain();
  expect(open).not.toHaveBeenCalled();
});

test('a thousand executions that n8n fails to resume produce a single warning', async () => {
  const failed = jest.fn();
  const resume = executionResumer({
    host: {
      resume: () => Promise.reject(new Error('n8n returned 503')),
      endOf: () => Promise.resolve({ kind: 'waiting' }),
    },
    failed,
  });
  const signal = new AbortController().signal;
  for (let execution = 0; execution < 1000; execution += 1) {
    const waiting = { execution: String(execution), node: 'a1' };
    const closed = { waiting, closedAt: Date.now() } as ClosedGroup;
    expect(await resume(closed, signal)).toBeGreaterThan(0);
  }
  expect(failed.mock.calls).toEqual([['0', 'n8n returned 503']]);
});

test('a slow resume request is not repeated, and does not hold up other groups', async () => {
  jest.useFakeTimers();
  let resolve = (): void => undefined;
  const promise = new Promise<void>((end) => (resolve = end));
  const [request, failed] = [jest.fn(() => promise), jest.fn()];
  const resume = executionResumer({ host: { resume: request }, failed });
  const waiting = { execution: '17', node: 'a1' };
  const closed = { group: 'g', waiting, closedAt: Date.now() } as ClosedGroup;
  const deliver = () => resume(closed, new AbortController().signal);
  const first = deliver();
  await jest.advanceTimersByTimeAsync(5000);
  expect([await first, await deliver()]).toEqual([250, 1000]);
  expect(request).toHaveBeenCalledTimes(1);
  resolve();
  await jest.advanceTimersByTimeAsync(0);
  await deliver();
  expect([request.mock.calls.length, failed.mock.calls.length]).toEqual([2, 0]);
});
