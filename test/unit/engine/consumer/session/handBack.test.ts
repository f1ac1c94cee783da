import type { Delivery } from '../../../../../src/base/domain/message';
import { consumerSchema } from '../../../../../src/base/domain/settings';
import { rankOf } from '../../../../../src/base/messages/rank';
import type { ConsumerChannel } from '../../../../../src/base/rabbitmq/consumerChannel';
import type { RedisClient } from '../../../../../src/base/redis/client';
import { Keys } from '../../../../../src/base/redis/keys';
import { HandBack } from '../../../../../src/engine/consumer/session/handBack';

const delivery: Delivery = {
  body: Buffer.from('{"task_id":"a","intent":"x"}'),
  properties: {},
  headers: {},
  exchange: '',
  routingKey: 'work',
  redelivered: false,
  tag: { epoch: 1, number: 1 },
};

const after = (ms: number) => () => new Promise<void>((resolve) => setTimeout(resolve, ms));
const PROMPT = { cancel: after(0), pull: after(0), isUnwinding: () => false, isMoving: false };

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

test.each<[string, Partial<typeof PROMPT>]>([
  ['another delivery waits for a blocked publish', { isUnwinding: () => true }],
  ['its own move is blocked', { isUnwinding: () => true, isMoving: true }],
  ['cancelling the consumers times out', { cancel: after(3000) }],
  ['fetching the returned messages is slow', { pull: after(60_000) }],
  ['fetching the returned messages fails', { pull: () => Promise.reject(new Error('refused')) }],
])('a shutdown saves the rank of a waiting task within 3 s if %s', async (_name, fault) => {
  const { cancel, pull, isUnwinding, isMoving } = { ...PROMPT, ...fault };
  const written: unknown[] = [];
  const run = async (_script: unknown, _keys: unknown, args: unknown[]) => {
    await after(100)();
    written.push(...args);
  };
  const handBack = new HandBack({
    redis: { keys: new Keys('swarm'), run } as unknown as RedisClient,
    queueId: 'q',
    settings: consumerSchema.parse({ topology: { queue: 'work' } }),
    isInFlight: () => isMoving,
    isUnwinding,
  });
  const rank = rankOf(delivery);
  if (isMoving) handBack.moving(delivery.tag, rank);
  else handBack.interrupted(delivery.tag, false, rank);
  const channel = {
    held: [{ delivery, queue: 'work' }],
    mayHaveMissed: true,
    awaitMissed: after(0),
    requeueSome: after(0),
    pull,
  };

  const done = handBack.shutDown([channel as unknown as ConsumerChannel], cancel);
  await jest.advanceTimersByTimeAsync(3000);
  await done;
  expect(written).toContain(rank);
});
