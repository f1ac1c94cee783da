import { EventEmitter } from 'node:events';

import { RejectedError } from '../../../../src/base/core/errors';
import { brokerSchema, consumerSchema, redisSchema } from '../../../../src/base/domain/settings';
import { Keys } from '../../../../src/base/redis/keys';
import type { Script } from '../../../../src/base/redis/script';
import { Consumer } from '../../../../src/engine/consumer/consumer';
import type { ConsumerStart } from '../../../../src/engine/consumer/wiring';

const mockRefusal = new RejectedError('permission_denied', 'no right to read', 'Grant it.');
const mockShared = { broker: {}, redis: {} };

jest.mock('../../../../src/engine/consumer/setup/sharedConnections', () => ({
  shareBroker: () => Promise.resolve({ resource: mockShared.broker, release: jest.fn() }),
  shareRedis: () => Promise.resolve({ resource: mockShared.redis, release: jest.fn() }),
}));
jest.mock('../../../../src/engine/consumer/setup/declareQueues', () => ({
  declareQueues: () => Promise.resolve({ delays: 'ordinary', overflowQueues: [] }),
}));
jest.mock('../../../../src/engine/consumer/setup/oldBindings', () => ({
  removeOldBindings: () => Promise.resolve([]),
}));
jest.mock('../../../../src/engine/consumer/wiring', () => ({
  createConsumerContext: () => ({
    deliveries: { inFlight: { size: 0, empty: () => Promise.resolve() } },
    holdGate: { start: () => Promise.resolve() },
    controls: { load: () => Promise.resolve() },
    handBack: { close: () => Promise.resolve() },
  }),
}));
jest.mock('../../../../src/engine/consumer/session/session', () => ({
  openSession: () => Promise.reject(mockRefusal),
}));

/**
 * Starts a consumer that can declare its queue, but is denied permission to consume from it.
 *
 * @param declared called when the queue is declared
 */
function start(connect: ConsumerStart['connect'], declared = () => Promise.resolve()) {
  /** The workflow names that the consumer registers for the queue in Redis. An empty string is a deregistration. */
  const seen: unknown[] = [];
  mockShared.redis = {
    keys: new Keys('swarm'),
    ask: () => Promise.resolve({}),
    run: ({ name }: Script, _keys: string[], [, workflow]: unknown[]) => {
      if (name === 'reportWorkflow') seen.push(workflow);
      return Promise.resolve([]);
    },
  };
  mockShared.broker = Object.assign(new EventEmitter(), {
    live: {},
    identity: { version: '4.2.0', cluster: 'shop' },
    causeOf: (error: unknown) => error,
    aside: async (use: (model: object) => Promise<unknown>) => {
      const result = await use({});
      await declared();
      return result;
    },
  });
  const started = Consumer.start({
    settings: consumerSchema.parse({ topology: { queue: 'orders' } }),
    broker: brokerSchema.parse({ hosts: [{ host: 'rabbit-1', port: 5672 }] }),
    redis: redisSchema.parse({ kind: 'standalone', host: 'redis-1', port: 6379 }),
    host: { start: () => Promise.resolve({ kind: 'succeeded' }) },
    workflow: { id: '1', name: 'Ship' },
    emit: () => undefined,
    connect,
  });
  return { started, seen };
}

test('a workflow is deregistered from its queue when its trigger fails to start', async () => {
  const { started, seen } = start('fail_fast');
  await expect(started).rejects.toBe(mockRefusal);
  expect(seen).toEqual(['Ship', '']);
});

test('a workflow is never registered for its queue if its trigger closes during startup', async () => {
  let goOn: () => void = () => undefined;
  const closing = new Promise<void>((resolve) => (goOn = resolve));
  let isDeclared: () => void = () => undefined;
  const declaring = new Promise<void>((resolve) => (isDeclared = resolve));
  const { started, seen } = start('retry_forever', async () => {
    isDeclared();
    await closing;
  });
  const consumer = await started;
  await declaring;
  const closed = consumer.close();
  // Let startup continue only after `close` has checked which components it must stop.
  setImmediate(goOn);
  await closed;
  expect(seen).toEqual([]);
});
