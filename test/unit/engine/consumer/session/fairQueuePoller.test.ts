import type { Delivery } from '../../../../../src/base/domain/message';
import {
  FairQueuePoller,
  tenantRouterFor,
} from '../../../../../src/engine/consumer/session/fairQueues';

const DELIVERY = { body: Buffer.from('{}'), headers: {} } as Delivery;

let stopping: AbortController;
beforeEach(() => {
  jest.useFakeTimers();
  stopping = new AbortController();
});
afterEach(() => {
  stopping.abort();
  jest.useRealTimers();
});

/** A poller whose pulls stay in flight until the test responds to them. */
function startPoller(fairQueues: number) {
  const pulled: number[] = [];
  const take = jest.fn(async () => undefined);
  let resolvePull: (delivery?: Delivery) => void = () => undefined;
  const poller = new FairQueuePoller({
    router: tenantRouterFor({ lanes: fairQueues, priorities: false }, '4.2.0'),
    settings: { weights: {}, tenantFrom: 'message' },
    slots: () => 1,
    pull(fairQueue) {
      pulled.push(fairQueue);
      return new Promise((resolve) => (resolvePull = resolve));
    },
    take,
  });
  void poller.work(stopping.signal);
  const respond = async (delivery?: Delivery) => {
    resolvePull(delivery);
    await jest.advanceTimersByTimeAsync(0);
  };
  return { poller, pulled, take, respond };
}

test('an empty fair queue is polled again after a second', async () => {
  const { pulled, respond } = startPoller(1);
  await respond();
  await jest.advanceTimersByTimeAsync(999);
  expect(pulled).toEqual([0]);
  await jest.advanceTimersByTimeAsync(1);
  expect(pulled).toEqual([0, 0]);
});

test('a task that arrives while its empty fair queue is being polled is fetched immediately', async () => {
  const { poller, pulled, take, respond } = startPoller(1);
  poller.filled(0);
  await respond();
  expect(pulled).toEqual([0, 0]);
  await respond(DELIVERY);
  expect(take.mock.calls).toEqual([[DELIVERY]]);
});

test('a task that another process fetched first causes only one extra poll', async () => {
  const { poller, pulled, respond } = startPoller(1);
  poller.filled(0);
  await respond();
  await respond();
  expect(pulled).toEqual([0, 0]);
});

test.each([
  ['a task in another lane', 1],
  ['a free slot', undefined],
])(
  'an empty fair queue is not polled again when the poller is notified of %s',
  async (_name, fairQueue) => {
    const { poller, pulled, respond } = startPoller(2);
    poller.filled(fairQueue);
    await respond();
    await respond();
    expect(pulled).toEqual([0, 1]);
  },
);
