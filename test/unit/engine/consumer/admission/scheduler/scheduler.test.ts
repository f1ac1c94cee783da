import { sha256 } from '../../../../../../src/base/core/sha256';
import { type Plan, World } from './world';

/** More waits than this mean that a task never starts. */
const MAX_STALLS = 12;
const MAX_MOVES = 200;

/** Properties that are constant, or that do not influence the next step. */
const IGNORED = new Set([
  'commands',
  'plan',
  'demands',
  'surroundings',
  'lines',
  'deferrals',
  'arrivals',
]);
// Globals are slow to look up inside Jest.
const [{ keys: namesOf }, { iterator }] = [Object, Symbol];

/** Describes a world, so that equal states are explored once. An object that recurs is written as its number. */
function stateOf(world: World): string {
  const numbers = new Map<object, number>();
  const write = (value: unknown): string => {
    if (typeof value === 'function') return '';
    if (typeof value !== 'object' || value === null) return `${value as string},`;
    if (numbers.has(value)) return `#${numbers.get(value)}`;
    numbers.set(value, numbers.size);
    let text = '';
    if (iterator in value) for (const part of value as Iterable<unknown>) text += write(part);
    else
      for (const name of namesOf(value))
        if (!IGNORED.has(name)) text += write(value[name as keyof object]);
    return `[${text}]`;
  };
  return sha256(write(world));
}

/** Plays every possible sequence of moves. Returns the orders in which the tasks can start, and the most waits. */
function explore(plan: Plan) {
  const seen = new Set<string>();
  const orders = new Set<string>();
  let stalls = 0;
  const paths: number[][] = [[]];
  for (let path = paths.pop(); path; path = paths.pop()) {
    const world = new World(plan);
    const names: string[] = [];
    try {
      for (let at = 0; !world.isFinished; at += 1) {
        const moves = world.moves();
        if (at === path.length) {
          const state = stateOf(world);
          if (seen.has(state)) break;
          seen.add(state);
          world.check();
          if (world.stalls > MAX_STALLS || at > MAX_MOVES) throw new Error('a task never starts');
          for (let other = 1; other < moves.length; other += 1) paths.push([...path, other]);
          path.push(0);
        }
        const [name = '', make] = moves[path[at] ?? 0] ?? [];
        names.push(name);
        make?.();
      }
      if (!world.isFinished) continue;
      world.checkEnd();
      orders.add(world.started.join(''));
      stalls = Math.max(stalls, world.stalls);
    } catch (cause) {
      throw new Error(`${JSON.stringify(plan)}: ${names.join(', ')}: ${String(cause)}`, { cause });
    }
  }
  return { orders: [...orders].sort(), stalls };
}

/** Every way in which three tasks can share keys and a tenant. */
const TRIPLES = ['aaa', 'aab', 'aba', 'abb', 'abc'].flatMap((keys) =>
  Array.from({ length: 8 }, (_, tenants) =>
    Array.from(keys, (key, at) => (tenants & (1 << at) ? `${key}@t` : key)),
  ),
);

describe('in every interleaving', () => {
  test.each([1, 2])('three tasks run without waiting for a poll (slots: %i)', (slots) => {
    for (const tasks of TRIPLES)
      expect([tasks, explore({ tasks, slots }).stalls]).toEqual([tasks, 0]);
  });

  test.each(['refusal', 'hold time', 'poll', 'lost lease', 'cancellation'] as const)(
    'three tasks keep the invariants with a full backlog and a %s',
    (fault) => {
      for (const tasks of TRIPLES)
        expect(explore({ tasks, fault, capacity: 1 }).orders).toContain('012');
    },
  );

  test.each<[string, Plan]>([
    ['updates overflow into a lane', { tasks: ['a', 'a', 'a', 'a'] }],
    ['updates find no lane', { tasks: ['a', 'a', 'a', 'a'], hasLane: false, fault: 'hold time' }],
    ['updates wait for their tenant too', { tasks: ['a@t', 'a@t', 'a@t'], tenantAtOnce: 2 }],
    ['updates have different tenants', { tasks: ['a@t', 'a@t', 'a@u', 'a'], slots: 1 }],
    [
      'the lane is in reverse order',
      { tasks: ['a', 'a', 'a', 'a'], queue: [], overflowQueue: [3, 2, 1, 0] },
    ],
    [
      'a new update meets a shuffled lane',
      { tasks: ['a', 'a', 'a', 'a'], queue: [3], overflowQueue: [1, 2, 0] },
    ],
    ['a message is doubled', { tasks: ['a', 'a', 'a'], queue: [0, 1, 0, 2] }],
    ['a waiting update is doubled', { tasks: ['a', 'a'], queue: [0, 1, 1], capacity: 9 }],
    ['updates need two permits', { tasks: ['a@t^', 'a@t^', 'a@t^'] }],
  ])('tasks start in the order of sending when %s', (_name, plan) => {
    expect(explore({ capacity: 1, ...plan }).orders).toEqual([[...plan.tasks.keys()].join('')]);
  });

  test("a tenant's tasks keep their order after a refusal", () => {
    expect(explore({ tasks: ['a@t', 'b@t', 'c@t', 'd@t'], fault: 'refusal' }).orders).toEqual([
      '0123',
    ]);
  });

  test('at most two urgent tasks overtake a normal task', () => {
    const { orders } = explore({ tasks: ['a@t', 'b@t', 'c@t!', 'd@t!', 'e@t!'] });
    expect(orders).toEqual(['01234', '02134', '02314']);
  });

  test('a task can overtake the backlog of another key or tenant', () => {
    expect(explore({ tasks: ['a', 'a', 'a', 'b'], capacity: 1 }).orders).toContain('0312');
    expect(explore({ tasks: ['a@t', 'b@t', 'c@t', 'd'], capacity: 1 }).orders).toContain('0312');
  });
});
