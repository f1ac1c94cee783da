import { setImmediate, setTimeout as sleep } from 'node:timers/promises';

import { readStrain } from '../../../../src/base/core/strain';
import { until } from '../../../support/time/until';

afterEach(() => jest.restoreAllMocks());

const reads = (strain: string | undefined) => until(`${strain}`, () => readStrain() === strain);

test('a blocked event loop is a strain, until it runs freely again', async () => {
  await until('A strain', async () => {
    await sleep(60);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
    await sleep(60);
    return readStrain() === 'cpu';
  });
  await reads(undefined);
  expect(readStrain()).toBeUndefined();
});

test('a process that is never idle is busy', async () => {
  const end = performance.now() + 30_000;
  while (readStrain() !== 'busy' && performance.now() < end) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    await setImmediate();
  }
  expect(readStrain()).toBe('busy');
});

test("a process that nearly fills its container's memory is strained", async () => {
  jest.spyOn(process, 'constrainedMemory').mockReturnValue(process.memoryUsage.rss());
  await reads('memory');
  expect(readStrain()).toBe('memory');
});
