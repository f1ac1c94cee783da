import * as fc from 'fast-check';

import { Jobs } from '../../../../../src/base/core/jobs';
import type { RateLimitLimits, RateLimitState } from '../../../../../src/base/domain/rateLimits';
import {
  AutoPrefetch,
  nextPrefetch,
} from '../../../../../src/engine/consumer/session/autoPrefetch';

test('the total prefetch of two consumers settles at 90 % to 200 % of what their shared rate limit allows', async () => {
  const capacity = fc.integer({ min: 2, max: 300 });
  const start = fc.integer({ min: 1, max: 500 });
  await fc.assert(
    fc.property(capacity, start, start, (calls, first, second) => {
      let both = [first, second];
      const sum = () => both.reduce((total, one) => total + one, 0);
      for (let step = 0; step < 60; step += 1) {
        const running = Math.min(sum(), calls);
        const load = { min: 1, max: 500, calls: running, waiting: sum() - running };
        both = both.map((prefetch) => nextPrefetch({ ...load, prefetch, inFlight: prefetch }));
      }
      expect(sum()).toBeLessThanOrEqual(2 * calls);
      expect(sum()).toBeGreaterThanOrEqual(0.9 * calls);
    }),
  );
});

const STATES = {
  free: { calls: 5 },
  busy: { calls: 5, waiting: 30, minute: { requests: 60 } },
  slow: { calls: 0, waiting: 30, minute: { requests: 1 } },
  blocked: { blockedMs: 1e8 },
};

describe('a trigger with Prefetch 100 and a full queue', () => {
  beforeEach(() => jest.useFakeTimers());
  afterEach(() => jest.useRealTimers());

  interface Case {
    /** The rate limits that the trigger's executions have used. */
    readonly used?: readonly (keyof typeof STATES)[];
    readonly waitedFor?: readonly (keyof typeof STATES)[];
    /**
     * The rate limits that are recorded under the workflow ID. A model node that cannot find its task records its limit
     * only in this way. Another n8n installation may have a workflow with the same ID.
     */
    readonly ofWorkflow?: readonly (keyof typeof STATES)[];
    /** The maximum number of executions that finish in each 4 s step. */
    readonly ending?: number;
  }

  test.each<[taken: number, when: string, Case]>([
    [100, 'its rate limit has spare capacity', { used: ['free'] }],
    [100, 'it used a blocked rate limit before', { used: ['blocked', 'free'] }],
    [10, 'its rate limit is blocked', { used: ['blocked'], waitedFor: ['blocked'], ending: 0 }],
    [1, 'its rate limit is busy', { used: ['busy'], waitedFor: ['busy'], ending: 4 }],
    [
      100,
      'a workflow with its ID is busy in another installation',
      { used: ['free'], ofWorkflow: ['busy', 'free'], ending: 1 },
    ],
    [100, 'its workflow used a blocked rate limit before', { ofWorkflow: ['blocked', 'free'] }],
    [100, 'a workflow with its ID uses a slow rate limit', { ofWorkflow: ['slow', 'free'] }],
    [10, 'the rate limit of its workflow is blocked', { ofWorkflow: ['blocked'], ending: 0 }],
    [1, 'the rate limit of its workflow is busy', { ofWorkflow: ['busy'], ending: 4 }],
  ])('has a prefetch of %i after 40 s when %s', async (taken, _when, given) => {
    const { used = [], waitedFor = [], ofWorkflow = [], ending = 100 } = given;
    let size = 0;
    const autoPrefetch = new AutoPrefetch({
      rateLimits: {
        ofQueue: () => Promise.resolve([...used]),
        ofWorkflow: () => Promise.resolve([...ofWorkflow]),
        waitedFor: () => Promise.resolve([...waitedFor]),
        state: (name) =>
          Promise.resolve({
            paused: false,
            blockedMs: 0,
            warmUpMs: 0,
            calls: 0,
            waiting: 0,
            minute: { requests: 0 },
            ...STATES[name as keyof typeof STATES],
          } as RateLimitState<RateLimitLimits>),
      },
      rateLimit: undefined,
      queueId: 'queue',
      workflowId: 'workflow',
      min: 1,
      max: 100,
      isOutage: () => false,
      changed: () => undefined,
    });
    await autoPrefetch.prepare();
    size = autoPrefetch.prefetch;
    const resize = (to: number) => Promise.resolve(void (size = to));
    const slots = {
      get slotsTaken() {
        return size;
      },
      tick: () => undefined,
    };
    const jobs = new Jobs({ onError: () => undefined });
    jobs.add('prefetch', autoPrefetch.job({ resize }, size, slots));
    for (let at = 0; at < 40; at += 4) {
      const [began, running] = [performance.now(), size];
      await jest.advanceTimersByTimeAsync(4000);
      for (let run = 0; run < Math.min(running, ending); run += 1) autoPrefetch.succeeded(began);
    }
    await jobs.stop();
    expect(size).toBe(taken);
  });
});
