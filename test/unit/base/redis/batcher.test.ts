import { RejectedError, UnavailableError } from '../../../../src/base/core/errors';
import { Batcher } from '../../../../src/base/redis/batcher';
import { SlotMigratingError } from '../../../../src/base/redis/errors';

const migrating = () => new SlotMigratingError('disconnected', 'keys on two nodes', 'wait');
const refused = () => new RejectedError('conflict', 'one key is bad', 'choose another');
const away = () => new UnavailableError('unreachable', 'nobody answers', 'wait');

/** Creates a batch operation that fails for any batch of several entries, and for the entry `bad` on its own. */
function failing(fault: () => Error, bad?: string) {
  const calls: string[][] = [];
  const act = async (entries: readonly string[]) => {
    calls.push([...entries]);
    if (entries.length > 1 || entries[0] === bad) throw fault();
    return entries.map((entry) => `${entry}!`);
  };
  return { calls, act };
}

test.each([
  ['a Redis Cluster slot is migrating', migrating],
  ['Redis rejects one of them', refused],
])('batched calls are retried individually when %s', async (_what, fault) => {
  const { act, calls } = failing(fault, 'b');
  const batcher = new Batcher(act);
  const ends = await Promise.allSettled(['a', 'b', 'c'].map((entry) => batcher.call(entry)));
  expect(ends).toMatchObject([{ value: 'a!' }, { status: 'rejected' }, { value: 'c!' }]);
  expect(calls).toEqual([['a', 'b', 'c'], ['a'], ['b'], ['c']]);
});

test('batched calls all fail without a retry when Redis is unavailable', async () => {
  const { act, calls } = failing(away);
  const batcher = new Batcher(act);
  const ends = await Promise.allSettled(['a', 'b'].map((entry) => batcher.call(entry)));
  expect(ends.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  expect(calls).toHaveLength(1);
});
