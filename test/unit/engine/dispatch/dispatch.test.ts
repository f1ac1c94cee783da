import type { CheckingPublisher } from '../../../../src/base/rabbitmq/bulkPublishing';
import { dispatch, type DispatchWork } from '../../../../src/engine/dispatch/dispatch';

const to = { kind: 'queue', queue: 'work' } as const;

describe('identical items in Dispatch', () => {
  const rows = ['tea', 'coffee', 'tea', 'tea'];
  const keysOf = async (items: readonly string[], more: Partial<DispatchWork> = {}) => {
    const results = await dispatch({
      count: items.length,
      request: (at) => ({ to, intent: 'book', data: { article: items[at] ?? '' } }),
      publisher: { publish: () => Promise.resolve() } as unknown as CheckingPublisher,
      origin: () => Promise.resolve({ name: 'execution a' }),
      place: 'node',
      ...more,
    });
    return results.map((result) => (result.ok ? result.key : undefined));
  };

  test('get distinct idempotency keys that stay the same when a retry reorders the items', async () => {
    const keys = await keysOf(rows);
    expect(new Set(keys).size).toBe(4);
    expect((await keysOf([...rows].reverse())).sort()).toEqual([...keys].sort());
  });

  test('each get their own idempotency key across loop iterations', async () => {
    const used = new Set<string | undefined>();
    for (const article of rows) used.add((await keysOf([article], { usedKeys: used }))[0]);
    expect([...used]).toEqual(await keysOf(rows));
  });

  test('get different idempotency keys in different nodes, unless identical items are set to be merged', async () => {
    const other = { place: 'other node' };
    expect(await keysOf(['tea'])).not.toEqual(await keysOf(['tea'], other));
    const merged = await keysOf(rows, { mergeEqual: true });
    expect(await keysOf(rows, { mergeEqual: true, ...other })).toEqual(merged);
    expect(new Set(merged).size).toBe(2);
  });

  test('keep their idempotency key from release 1.0 if their task already exists', async () => {
    const named = (name: string, formerName?: string): Partial<DispatchWork> => ({
      mergeEqual: true,
      origin: () => Promise.resolve({ name, ...(formerName !== undefined && { formerName }) }),
    });
    const [known] = await keysOf(['tea'], named('execution 57'));
    const isKnown = (_queue: string, key: string) => Promise.resolve(key === known);
    const again = { ...named('execution b', 'execution 57'), isKnown };
    const [tea, coffee] = await keysOf(['tea', 'coffee'], again);
    expect(tea).toBe(known);
    expect(coffee).toBe((await keysOf(['coffee'], named('execution b')))[0]);
  });
});

test('an update that references a stored payload is published before the next update of its key', async () => {
  const texts = ['claim:00000000-0000-4000-8000-000000000000', 'later'];
  const published: unknown[] = [];
  const publish = async ({ body }: { body: Buffer }) =>
    void published.push(JSON.parse(String(body)));
  await dispatch({
    count: texts.length,
    request: (at) => ({
      to,
      intent: 'x',
      deduplicateBy: 'task_id',
      taskId: 'k',
      data: { text: texts[at] ?? '' },
    }),
    publisher: { publish } as unknown as CheckingPublisher,
    passOn: (claims) => new Promise((resolve) => setImmediate(resolve, claims)),
  });
  expect(published).toMatchObject(texts.map((text) => ({ data: { text } })));
});
