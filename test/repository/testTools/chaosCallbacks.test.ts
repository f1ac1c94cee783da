import { checkCallbacks } from '../../../bench/chaos/callbacks';

test('a refused callback that Redis held at its data loss is explained, however early its task ran', async () => {
  const path = '/first/a';
  const loss = { fault: 'redis_loses_data', mayRepeat: 'forgotten', from: 150_000, until: 151_000 };
  const evidence = {
    tasks: [{ id: 'a', sentAt: 0 }],
    seen: [{ task: 'a', what: 'effect', at: 1000, fence: 1_000_000 }],
    faults: [{ ...loss, erasedRetries: [path] }],
    dead: new Map(),
  };
  const receiver = { callbacks: [], secret: '' };
  expect(await checkCallbacks(evidence as never, { receiver } as never)).toMatchObject({
    lost: [],
    figures: { lost_with_redis: 1 },
  });
});
