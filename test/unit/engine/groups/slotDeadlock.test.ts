import {
  type Holder,
  judgeRefusal,
  type SlotUse,
} from '../../../../src/engine/groups/slotDeadlock';

/** Builds a holder from its path, such as `a/1`, which is the child `1` of the root `a`. */
function holder(path: string, since?: number): Holder {
  return { id: path, names: [path], ancestors: ancestorsOf(path), since };
}

const ancestorsOf = (path: string): string[] =>
  [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));

function judge(task: string, holders: Holder[], blocked: string[] = [], more?: Partial<SlotUse>) {
  const use = { slots: holders.length + 1, holders, isEvicting: false, ...more };
  return judgeRefusal({ ...use, blocked: blocked.map(ancestorsOf) }, ancestorsOf(task));
}

const [a, b] = [holder('a', 1), holder('b', 2)];

test('a task waits while any holder can end without a further slot', () => {
  expect(judge('c', [a, b]).kind).toBe('wait');
  expect(judge('a/1', [a, b]).kind).toBe('wait');
  expect(judge('a/2', [a, holder('a/1', 3)]).kind).toBe('wait');
});

test('waiting cannot help a task whose ancestors hold all slots', () => {
  expect(judge('a/1/x', [a, holder('a/1', 3)]).kind).toBe('ancestors');
});

test('without holders, a task waits unless the installation has a single slot', () => {
  expect(judge('a', [], [], { slots: 2 }).kind).toBe('wait');
  expect(judge('a', [], [], { slots: 1 }).kind).toBe('stuck');
});

test('when swarms block each other, the youngest is evicted, whichever task notices', () => {
  const evictsB = { kind: 'evict', victim: 'b' };
  expect(judge('a/1/x', [a, b, holder('a/1', 3)], ['b/1'])).toEqual(evictsB);
  expect(judge('b/1/x', [b, a, holder('b/1', 3)], ['a/1'])).toEqual(evictsB);
});

test('when branches of one swarm block each other, the youngest branch is evicted', () => {
  const holders = [a, holder('a/2', 4), holder('a/1', 3)];
  expect(judge('a/2/x', holders, ['a/1/x'])).toEqual({ kind: 'evict', victim: 'a/2' });
});

test('nothing is evicted while a deeper task may still get a slot, or an eviction is under way', () => {
  const holders = [a, b, holder('a/1', 3)];
  expect(judge('b/1', holders, ['a/1/x']).kind).toBe('wait');
  expect(judge('a/1/x', holders, ['b/1'], { isEvicting: true }).kind).toBe('wait');
});

test('an execution without a task is never evicted', () => {
  expect(judge('a/1', [a, holder('chat')], ['chat/1'])).toEqual({ kind: 'evict', victim: 'a' });
  expect(judge('form/1', [holder('form'), holder('chat')], ['chat/1']).kind).toBe('stuck');
});
