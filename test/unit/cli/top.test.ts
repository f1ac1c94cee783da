import { rateLimitSchema } from '../../../src/base/domain/rateLimits';
import { parallelTasks } from '../../../src/cli/top';
import type { QueueSnapshot, RateLimitSnapshot } from '../../../src/operations/monitoring/snapshot';

/**
 * Counters for 100 tasks, each of which ran for 30 s and used two LLM requests, 1,000 input tokens and 200 output
 * tokens.
 */
const COUNTS = { granted: 200, 'used:i': 100_000, 'used:o': 20_000 };
const queue = (rateLimit?: string) =>
  ({ queue: 'q', rateLimit, counts: { 'run:ms': 100 * 30_000 } }) as unknown as QueueSnapshot;

test.each<[tasks: number | undefined, limits: object, more?: object]>([
  [150, { minute: { requests: 600 } }],
  [50, { minute: { requests: 600, total: 120_000 } }],
  [25, { minute: { requests: 600, output: 10_000 } }],
  [5, { minute: { requests: 600 }, day: { input: 14_400_000 } }],
  [undefined, {}],
  [undefined, { minute: { requests: 600 } }, { counts: {} }],
  [undefined, { minute: { requests: 600 } }, { state: undefined }],
])('parallelTasks estimates %p concurrent tasks for the limits %j', (tasks, limits, more = {}) => {
  const idle = { requests: 0, input: 0, output: 0 };
  const state = {
    minute: idle,
    day: idle,
    limits: rateLimitSchema.parse({ guardMs: 0, ...limits }),
  };
  const rateLimit = { name: 'gpt', counts: COUNTS, state, ...more } as unknown as RateLimitSnapshot;
  expect(parallelTasks(rateLimit, [queue('gpt'), queue('other'), queue()])).toBe(tasks);
  expect(parallelTasks(rateLimit, [queue()])).toBeUndefined();
});
