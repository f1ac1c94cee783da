import { Jobs } from '../../../../../src/base/core/jobs';
import type { Strain } from '../../../../../src/base/core/strain';
import type { HostBounds } from '../../../../../src/base/domain/bottleneck';
import { AutoPrefetch } from '../../../../../src/engine/consumer/session/autoPrefetch';
import { PrefetchCeiling } from '../../../../../src/engine/consumer/session/prefetchCeiling';
import type { Signals } from '../../../../../src/engine/queues/signals';

const OPEN = { paused: false, blockedMs: 0, warmUpMs: 0, calls: 5, waiting: 0 };
const NO_LIMITS = { minute: {}, day: {} };
const REPORTED = { provider: { requests: { limit: 500, remaining: 400 } } };
const STATES = {
  reported: REPORTED,
  full: { ...REPORTED, waiting: 30 },
  entered: { limits: { ...NO_LIMITS, minute: { total: 9000 } } },
  concurrent: { limits: { ...NO_LIMITS, calls: 40 } },
  daily: { limits: { ...NO_LIMITS, day: { requests: 9000 } } },
  local: {},
};

interface World extends Pick<Signals, 'slots' | 'pressures'> {
  /** The rate limits that running tasks use. */
  uses: (keyof typeof STATES)[];
  bounds: HostBounds;
  strain?: Strain | undefined;
  /** How many tasks run, if not as many as may. */
  running?: number | undefined;
}

let jobs: Jobs<'prefetch'>;
beforeEach(() => {
  jest.useFakeTimers();
  jobs = new Jobs({ onError: (error) => expect(error).toBeUndefined() });
});
afterEach(async () => {
  await jobs.stop();
  jest.useRealTimers();
});

/** Starts a trigger with a full queue. A test may change `world` at any time. */
async function start(given: Partial<World> = {}, { remote = false, batchSize = 1 } = {}) {
  const world: { -readonly [K in keyof World]: World[K] } = {
    ...{ uses: ['reported'], bounds: {}, pressures: [] },
    ...given,
  };
  const state = async (name: string) =>
    ({ ...OPEN, limits: NO_LIMITS, ...STATES[name as keyof typeof STATES] }) as never;
  const readBounds = jest.fn(async () => world.bounds);
  const ceiling = new PrefetchCeiling({
    ...{ host: { remote, readBounds }, rateLimits: { state }, reserves: undefined, batchSize },
    takeSignals: async () => ({ ...world, rateLimits: world.uses }),
    readStrain: () => world.strain,
  });
  const prefetch = new AutoPrefetch({
    rateLimits: {
      state,
      ofQueue: async () => world.uses,
      ofWorkflow: async () => [],
      waitedFor: async (_queue, names) => names.filter((name) => name === 'full'),
    },
    ...{ rateLimit: undefined, queueId: 'queue', workflowId: 'workflow', min: batchSize, max: 99 },
    automatic: { ceiling, requestJob: () => jobs.request('prefetch') },
    isOutage: () => false,
    changed: () => undefined,
  });
  await prefetch.prepare();
  const slots = {
    get slotsTaken() {
      return world.running ?? prefetch.slots;
    },
    tick: () => undefined,
  };
  jobs.add('prefetch', prefetch.job({ resize: async () => undefined }, prefetch.prefetch, slots));
  const after = async (seconds: number) => {
    await jest.advanceTimersByTimeAsync(seconds * 1000);
    return prefetch.slots;
  };
  return { world, prefetch, after, readBounds };
}

const SLOTS = { count: 16, setting: '--concurrency' };

test.each<[when: string, Partial<World>, object, options?: object]>([
  ['the reported limit has room', {}, { kind: 'maximum', prefetch: 99 }],
  ['a limit per minute was entered', { uses: ['entered'] }, { prefetch: 99 }],
  ['a limit on concurrent requests was entered', { uses: ['concurrent'] }, { prefetch: 99 }],
  ['requests wait', { uses: ['full'] }, { kind: 'rate_limit', name: 'full', prefetch: 1 }],
  ['no model is metered', { uses: [] }, { kind: 'no_limits', name: undefined, prefetch: 10 }],
  ['a model has only a daily limit', { uses: ['daily'] }, { kind: 'no_limits', prefetch: 10 }],
  [
    'one of two models reports no limit',
    { uses: ['reported', 'local'] },
    { kind: 'no_limits', name: 'local', prefetch: 10 },
  ],
  ['n8n has a concurrency limit', { bounds: { slots: SLOTS } }, { kind: 'slots', prefetch: 16 }],
  ['each slot runs a batch', { bounds: { slots: SLOTS } }, { prefetch: 48 }, { batchSize: 3 }],
  ['workers report their slots', { slots: SLOTS }, { prefetch: 16 }, { remote: true }],
  ['no worker has reported', {}, { kind: 'slots', prefetch: 10 }, { remote: true }],
  ['a batch is larger than the start', { uses: [] }, { prefetch: 25 }, { batchSize: 25 }],
  [
    'rows would be overwritten',
    { bounds: { overwrites: '"Sheet"' } },
    { kind: 'overwrites', name: '"Sheet"', prefetch: 1 },
  ],
])('the prefetch settles when %s', async (_when, world, bottleneck, options = {}) => {
  const { prefetch, after } = await start(world, options);
  expect(prefetch.prefetch).toBeLessThanOrEqual(Math.max(10, prefetch.slots));
  const slots = await after(40);
  expect(prefetch.bottleneck).toMatchObject({ prefetch: slots, ...bottleneck });
});

test.each<[kind: string, Partial<World>, floor: number]>([
  ['cpu', { strain: 'cpu' }, 5],
  ['memory', { strain: 'memory' }, 1],
  ['cpu', { pressures: [{ kind: 'cpu', count: 1 }] }, 5],
  ['budget', { pressures: [{ kind: 'budget', name: 'Max Cost', count: 1 }] }, 10],
  ['refusals', { pressures: [{ kind: 'refusals', name: 'Mail', count: 30 }] }, 1],
])('lasting pressure (%s) lowers the prefetch until it ends', async (kind, pressure, floor) => {
  const { world, prefetch, after } = await start();
  expect(await after(20)).toBe(99);
  Object.assign(world, pressure);
  expect(await after(60)).toBe(floor);
  expect(prefetch.bottleneck?.kind).toBe(kind);
  Object.assign(world, { strain: undefined, pressures: [] });
  expect(await after(90)).toBe(99);
});

test.each<[kind: string, Partial<World>]>([
  ['cpu', { strain: 'cpu' }],
  ['memory', { strain: 'memory' }],
  ['budget', { pressures: [{ kind: 'budget', name: 'Max Cost', count: 1 }] }],
  ['refusals', { pressures: [{ kind: 'refusals', name: 'Mail', count: 30 }] }],
])('the prefetch recovers from brief pressure (%s) while no task ends', async (_kind, pressure) => {
  const { world, prefetch, after } = await start({ bounds: { slots: SLOTS } });
  expect(await after(20)).toBe(16);
  Object.assign(world, { running: 16, ...pressure });
  expect(await after(2)).toBeLessThan(16);
  Object.assign(world, { strain: undefined, pressures: [] });
  await after(90);
  expect(prefetch.bottleneck).toMatchObject({ kind: 'slots', prefetch: 16 });
});

test('a busy process keeps its prefetch, because more tasks would not finish sooner', async () => {
  const { world, prefetch, after } = await start();
  const before = await after(5);
  world.strain = 'busy';
  expect([before, await after(30), prefetch.bottleneck?.kind]).toEqual([23, 23, 'cpu']);
  world.strain = undefined;
  expect(await after(10)).toBe(99);
});

test('each refusal costs one task, and the number rises slowly for a minute', async () => {
  const { world, after } = await start();
  await after(20.5);
  world.pressures = [{ kind: 'refusals', name: 'Mail', count: 8 }];
  expect(await after(2)).toBe(91);
  world.pressures = [{ kind: 'refusals', name: 'Mail', count: 80 }];
  expect(await after(2)).toBe(45);
  world.pressures = [];
  expect(await after(52)).toBe(50);
});

test.each<[Partial<World>]>([[{ strain: 'cpu' }], [{ uses: ['full'] }]])(
  'after %j, the prefetch is not lowered again until the surplus tasks have ended',
  async (pressure) => {
    const { world, after } = await start();
    await after(20);
    Object.assign(world, pressure, { running: 99 });
    expect(await after(20)).toBe(79);
  },
);

test('an idle trigger asks its host nothing, and runs one task until it has asked again', async () => {
  const { world, prefetch, after, readBounds } = await start();
  await after(20);
  world.running = 0;
  await after(2);
  readBounds.mockClear();
  expect(await after(70)).toBe(1);
  expect(prefetch.prefetch).toBe(10);
  expect(readBounds).not.toHaveBeenCalled();
  prefetch.wake();
  expect(await after(0.01)).toBe(10);

  await after(4);
  world.bounds = { overwrites: '"Sheet"' };
  prefetch.wake();
  expect(await after(0.01)).toBe(1);
});

test('a slow model without limits is not forgotten while its requests last', async () => {
  const { world, after } = await start({ uses: ['local', 'reported'] });
  await after(4);
  world.uses = [];
  await after(120);
  world.uses = ['local'];
  expect(await after(10)).toBe(10);
});

test('tasks still run while the host cannot be asked', async () => {
  const { after, readBounds } = await start({ bounds: { slots: SLOTS } });
  readBounds.mockImplementation(() => new Promise(() => undefined));
  expect(await after(40)).toBe(16);
});
