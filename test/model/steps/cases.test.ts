import type { Design } from './blocks';
import { findViolations } from './rules';
import { type Ending, type Scenario, useSimulation } from './simulation';
import type { FaultKind, Point } from './trial';

/* Cases with chosen faults. They show that the model's faults take the paths that they stand for. */

const simulation = useSimulation();

/** A fault at the first point whose name matches. */
type Placed = readonly [kind: FaultKind, of: Point['of'], name: RegExp];

/** Runs a workflow without and with faults, and checks the model's rules. */
async function disturb(
  design: Design,
  placed: readonly Placed[],
  settings: Omit<Scenario, 'faults'> = {},
): Promise<Ending> {
  const [expected] = (await simulation().run(design, [{ faults: [] }])) as [Ending];
  const faults = placed.map(([kind, of, name]) => ({
    kind,
    at: expected.points.find((point) => point.of === of && name.test(point.name)) as Point,
  }));
  const scenario = { faults, prunes: true, ...settings };
  const [ending] = (await simulation().run(design, [scenario])) as [Ending];
  expect(ending.faults).toEqual(faults);
  expect(findViolations(design, expected, ending)).toEqual([]);
  return ending;
}

const MESSAGES: Design = {
  items: 2,
  blocks: [{ kind: 'key' }, { kind: 'call', mode: 'each', body: [{ kind: 'message' }] }],
};
const SECOND_MESSAGE = /^item1 .* Message\d+$/;

test.each<[FaultKind, Omit<Scenario, 'faults'>, reason: string, writes: number]>([
  ['unavailable', {}, 'unavailable', 2],
  ['unavailable', { retryFrom: 'failed_node' }, 'unavailable', 2],
  ['busy', {}, 'busy', 2],
  ['error', {}, 'other_error', 2],
  ['rejected', {}, 'replay', 2],
  ['lost_response', {}, 'unavailable', 3],
  ['crash_before', {}, 'crash', 2],
  ['crash_after', {}, 'crash', 3],
  ['crash_after', { isWorker: true }, 'crash', 3],
])(
  'after the fault %s in a sub-workflow with %j, a task continues for the reason %s, and makes %i writes in all',
  async (kind, settings, reason, writes) => {
    const ending = await disturb(MESSAGES, [[kind, 'request', SECOND_MESSAGE]], settings);
    expect(JSON.parse(ending.record.start ?? '')).toMatchObject({ from: 'failed_node', reason });
    expect(ending.writes).toHaveLength(writes);
    expect(ending.replays).toBe(kind === 'rejected' ? 1 : 0);
  },
);

test('the rules notice a repeated write and a changed key if every attempt starts at the trigger', async () => {
  const [expected] = (await simulation().run(MESSAGES, [{ faults: [] }])) as [Ending];
  const at = expected.points.findLast(({ of }) => of === 'request') as Point;
  const scenario: Scenario = { faults: [{ kind: 'error', at }], retryFrom: 'trigger' };
  const [ending] = (await simulation().run(MESSAGES, [scenario])) as [Ending];
  expect(findViolations(MESSAGES, expected, ending)).toEqual([
    '"item0 Key2~ Message5" was written 2 times instead of 1',
    '"item0 Key2" has had 2 values',
  ]);
});

test.each([
  ['in the next attempt', 'stops'],
  ['in the next try of Retry On Fail', 'retries'],
] as const)(
  'a write whose response was lost keeps its generated key after an ordinary error %s',
  async (_where, onError) => {
    const { writes } = await disturb(
      { items: 1, blocks: [{ kind: 'key' }, { kind: 'post', onError }] },
      [
        ['lost_response', 'request', /Post/],
        ['error', 'request', /Post/],
      ],
    );
    expect(writes.map(({ body }) => body)).toEqual([writes[0]?.body, writes[0]?.body]);
  },
);

test('Retry On Fail repeats no e-mail of a sub-workflow after an SMTP reply that asks to wait', async () => {
  const { writes } = await disturb(
    {
      items: 2,
      blocks: [{ kind: 'call', mode: 'once', body: [{ kind: 'mail' }], onError: 'retries' }],
    },
    [['busy', 'request', /^item1 .*Mail/]],
    { retryFrom: 'failed_node' },
  );
  expect(writes).toHaveLength(2);
});

test('an item whose response was lost keeps its generated key if the node reports the ordinary error of another item', async () => {
  const { writes } = await disturb({ items: 2, blocks: [{ kind: 'key' }, { kind: 'post' }] }, [
    ['error', 'request', /^item0 .* Post/],
    ['lost_response', 'request', /^item1 .* Post/],
  ]);
  expect(new Set(writes.map(({ body }) => body)).size).toBe(2);
});

test('a failed call for an item is not reported as bypassed if a repeated read has only changed that item', async () => {
  const { record } = await disturb(
    {
      items: 2,
      blocks: [{ kind: 'token' }, { kind: 'call', mode: 'each', body: [{ kind: 'message' }] }],
    },
    [['error', 'request', /^item0 .* Message/]],
  );
  expect(record.failed_steps).toBeUndefined();
});

describe.each(['post', 'get', 'message', 'mail'] as const)('equal items of a %s node', (kind) => {
  test.each(['stops', 'retries'] as const)(
    'get their own responses if the second item fails twice and the node %s',
    async (onError) => {
      const second: Placed = ['unavailable', 'request', /^item1 /];
      const { record } = await disturb(
        { items: 3, blocks: [{ kind, onError, hasEqualItems: true }] },
        [second, second],
      );
      expect(record.result?.match(/item\d/g)).toEqual(['item0', 'item1', 'item2']);
    },
  );
});

test('a write that a crash cuts off after a wait keeps its generated key, although an earlier call has failed', async () => {
  const body = [{ kind: 'key' }, { kind: 'wait' }] as const;
  const call = { kind: 'call', mode: 'once', body, onError: 'continues' } as const;
  const { record } = await disturb(
    { items: 3, blocks: [{ kind: 'loop', size: 1, body: [call] }] },
    [['crash_after', 'node', /^item2 .* Post\d+$/]],
    { prunes: false, isWorker: true },
  );
  expect(JSON.parse(record.start ?? '')).toMatchObject({ reason: 'crash' });
});
