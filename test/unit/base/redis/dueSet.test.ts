import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import type { JobContext } from '../../../../src/base/core/jobs';
import { DueSet } from '../../../../src/base/redis/dueSet';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Handles one due member until its signal aborts, and returns the members that were then removed. */
async function handleUntilAborted(leaseMs: number, stopping: AbortSignal, meanwhile: () => void) {
  const removed: string[] = [];
  const client = { zrem: (_set: string, member: string) => removed.push(member) };
  const redis = {
    run: async () => ['', ['member'], []],
    ask: async (operation: (given: object) => unknown) => operation(client),
  } as never;
  const handle = async (_member: string, signal: AbortSignal) => {
    await Promise.all([once(signal, 'abort'), setImmediate().then(meanwhile)]);
    return undefined;
  };
  const due = new DueSet({ redis, set: 'set', channel: 'set', ttlMs: 1, leaseMs, handle });
  await due.run({ signal: stopping } as JobContext);
  return removed;
}

test('a blocked handler is aborted when its lease expires, even after a garbage collection', async () => {
  const { signal } = new AbortController();
  expect(await handleUntilAborted(200, signal, collectGarbage)).toEqual(['member']);
});

test('a blocked handler is aborted when the job stops', async () => {
  const job = new AbortController();
  expect(await handleUntilAborted(3_600_000, job.signal, () => job.abort())).toEqual(['member']);
});
