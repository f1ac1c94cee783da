import { setImmediate as nextTurn } from 'node:timers/promises';

import { consumerSchema } from '../../../../../src/base/domain/settings';
import { ReadAhead } from '../../../../../src/engine/consumer/session/readAhead';

const SLOTS = 5;

function startReadAhead(mode: string) {
  const on = { change: () => {}, delivery: () => {} };
  const prefetches: number[] = [];
  const channel = {
    capacity: SLOTS,
    isSaturated: false,
    afterDelivery: (listener: () => void) => void (on.delivery = listener),
    async resize(prefetch: number) {
      prefetches.push(prefetch);
      Object.assign(channel, { capacity: prefetch, isSaturated: false });
    },
  };
  const onChange = (listener: () => void) => void (on.change = listener);
  const backlog = { size: 0, capacity: 32, onChange };
  const settings = consumerSchema.parse({ topology: { queue: 'work', mode }, prefetch: SLOTS });
  new ReadAhead(channel, SLOTS, { settings, backlog, headroom: 0 }, new AbortController().signal);
  return {
    prefetches,
    setWaiting(count: number) {
      backlog.size = count;
      on.change();
    },
    saturate() {
      channel.isSaturated = true;
      on.delivery();
    },
  };
}

test('if the trigger declares its own queue, the prefetch is raised as soon as a delivery has to wait', async () => {
  const { prefetches, setWaiting } = startReadAhead('declare');
  setWaiting(1);
  await nextTurn();
  expect(prefetches).toEqual([SLOTS + 4]);
});

describe.each(['use_existing', 'verify'])('with topology mode %s', (mode) => {
  test('the prefetch limit is not raised until the consumer has reached it', async () => {
    const { prefetches, setWaiting, saturate } = startReadAhead(mode);
    setWaiting(1);
    await nextTurn();
    expect(prefetches).toEqual([]);
    saturate();
    await nextTurn();
    expect(prefetches).toEqual([0, SLOTS + 4]);
  });

  test('after one increase, the prefetch limit is not raised again until the consumer reaches the new limit', async () => {
    const { prefetches, setWaiting, saturate } = startReadAhead(mode);
    saturate();
    setWaiting(1);
    setWaiting(4);
    await nextTurn();
    expect(prefetches).toEqual([0, SLOTS + 4]);
    saturate();
    await nextTurn();
    expect(prefetches).toEqual([0, SLOTS + 4, 0, SLOTS + 16]);
  });
});
