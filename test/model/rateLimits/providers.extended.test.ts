import { randomUUID } from 'node:crypto';

import type { RateLimitOptions } from '../../../src/base/domain/rateLimits';
import { maxInAMinute } from '../../support/llm/llmCalls';
import {
  askOf,
  countedTokens,
  drawCall,
  llmFigures,
  llmScenarios,
  MINUTE_MS,
  MINUTES,
  TOKENS_PER_MINUTE,
  type Counted,
  type LlmScenario,
} from '../../support/llm/llmScenarios';
import { Limits, type LimitOptions } from '../../support/llm/provider/limits';
import { runTraffic, type After } from './rateLimitTraffic';
import { SimulatedTime } from '../../support/time/simulatedTime';

/**
 * These tests run the rate limiter against simulated LLM providers, with a simulated clock and deterministic traffic.
 */

let time: SimulatedTime;
beforeAll(async () => {
  time = await SimulatedTime.open();
});
afterAll(() => time.close());

/** Creates a rate limit that five simulated processes share. */
async function newRateLimit(limits: RateLimitOptions) {
  const name = randomUUID();
  const processes = Array.from({ length: 5 }, () => time.rateLimits());
  await processes[0]?.create(name, limits, { ifThere: 'keep', skipWarmUp: true });
  return { name, processes };
}

/**
 * Sends traffic to a provider that reports its limits. Returns the fraction of the limit used and the fraction of
 * requests rejected, both excluding the first minute.
 */
async function measure(scenario: LlmScenario, wayMs: number) {
  const { callers, input, maxOutput, halved = [], others = 0, requestsPerMinute } = scenario;
  const granted = { tokensPerMinute: TOKENS_PER_MINUTE, requestsPerMinute };
  const provider = new Limits(() => time.now, scenario, granted);
  const { name, processes } = await newRateLimit({});
  const length = (chance: () => number) => drawCall(scenario, chance);

  /** Simulates another application that uses the same API key and bypasses the rate limiter. */
  const useElsewhere = (after: After, chance: () => number) => {
    const { takesMs, output } = length(chance);
    const call = { input, output, maxOutput };
    if (!provider.arrive(call).refused) after(takesMs, () => provider.end(call));
    const everyMs = (countedTokens(scenario, output) / (others * TOKENS_PER_MINUTE)) * MINUTE_MS;
    after(everyMs * 2 * chance(), () => useElsewhere(after, chance));
  };

  const began = time.now;
  let afterAMinute = 0;
  const seen = await runTraffic(time, provider, processes, name, {
    ...{ callers, wayMs, length, maxOutput, saysLimits: true, forMs: MINUTES * MINUTE_MS },
    ask: (id) => ({ id, ...askOf(scenario) }),
    meanwhile: (after, chance) => {
      after(MINUTE_MS, () => void (afterAMinute = provider.counted()));
      for (const [index, ms] of halved.entries()) {
        const tokensPerMinute = index === 0 ? TOKENS_PER_MINUTE / 2 : TOKENS_PER_MINUTE;
        after(ms, () => provider.setLimits({ tokensPerMinute }));
      }
      if (others > 0) useElsewhere(after, chance);
    },
  });
  const countedBy = (ms: number, tokens: number): Counted => {
    const calls = seen.filter(({ arrived }) => arrived <= began + ms);
    return { tokens, calls: calls.length, refused: calls.filter((call) => call.rejected).length };
  };
  return llmFigures(scenario, [
    countedBy(0, 0),
    countedBy(MINUTE_MS, afterAMinute),
    countedBy(MINUTES * MINUTE_MS, provider.counted()),
  ]);
}

test.each([
  ['openai', 0.95, 0.005, 150],
  ['anthropic', 0.95, 0.005, 150],
  ['azure', 0.93, 0.01, 150],
  ['azure_short', 0.95, 0.005, 25],
  ['others', 0.93, 0.02, 150],
  ['halved', 0.93, 0.02, 150],
] as const)(
  'in the "%s" scenario, the rate limiter learns the provider\'s limit and reaches a utilisation of at least %d',
  async (name, used, refused, wayMs) => {
    const figures = await measure(llmScenarios[name], wayMs);
    expect(figures.used).toBeGreaterThanOrEqual(used);
    expect(figures.refused).toBeLessThanOrEqual(refused);
  },
);

describe('with a reported limit on requests', () => {
  /** @param others the share of the limit that another application uses */
  async function sendRequests(
    countsAs: 'openai' | 'sliding',
    limit: number,
    takesMs: number,
    others = 0,
  ) {
    const provider = new Limits(() => time.now, { countsAs }, { requestsPerMinute: limit });
    const { name, processes } = await newRateLimit({});
    const useElsewhere = (after: After, chance: () => number) => {
      const call = { input: 10, output: 10 };
      provider.arrive(call);
      provider.end(call);
      after((2 * chance() * MINUTE_MS) / (others * limit), () => useElsewhere(after, chance));
    };
    const seen = await runTraffic(time, provider, processes, name, {
      ...{ callers: 90, wayMs: 200, saysLimits: true, forMs: MINUTES * MINUTE_MS },
      length: (chance) => ({
        input: 10,
        output: 10,
        takesMs: takesMs * (0.2 + 3.2 * chance() ** 3),
      }),
      ask: (id) => ({ id }),
      meanwhile: (after, chance) => {
        if (others > 0) useElsewhere(after, chance);
      },
    });
    const accepted = seen.filter(({ rejected }) => !rejected).length;
    return { minutes: accepted / limit, refused: 1 - accepted / seen.length };
  }

  test.each([
    [60, 5000],
    [500, 5000],
    [500, 200],
  ])(
    'a token bucket of %d is used down to a small reserve by requests of %d ms',
    async (limit, takesMs) => {
      const { minutes, refused } = await sendRequests('openai', limit, takesMs);
      // The bucket starts with the allowance of one minute.
      expect(minutes).toBeGreaterThan(MINUTES + 0.9);
      expect(refused).toBe(0);
    },
  );

  test.each([
    [60, 5000],
    [500, 5000],
    [500, 200],
  ])('a sliding window of %d is used almost fully by requests of %d ms', async (limit, takesMs) => {
    const { minutes, refused } = await sendRequests('sliding', limit, takesMs);
    expect(minutes).toBeGreaterThan(0.95 * MINUTES);
    expect(refused).toBe(0);
  });

  test.each([60, 500])(
    'few requests are refused if another application uses 30 percent of a token bucket of %d',
    async (limit) => {
      const { minutes, refused } = await sendRequests('openai', limit, 5000, 0.3);
      expect(minutes).toBeGreaterThan(0.7 * MINUTES);
      expect(refused).toBeLessThan(0.005);
    },
  );
});

describe('with a provider that does not report its limits', () => {
  const slidingProvider = (limits: LimitOptions) =>
    new Limits(() => time.now, { countsAs: 'sliding' }, limits);

  test.each([
    ['never exceeds the configured token limit', true, { used: 0.4, rejected: 0, most: 1 }],
    [
      'uses at least four fifths of the configured token limit',
      false,
      { used: 0.8, rejected: 0.01, most: 2 },
    ],
  ])(
    'with 100 concurrent callers, the rate limiter %s when the strict option is %s',
    async (_what, strict, expected) => {
      const minutes = 5;
      const start = time.now;
      const provider = slidingProvider({ tokensPerMinute: TOKENS_PER_MINUTE });
      const limits = { minute: { total: TOKENS_PER_MINUTE }, strict };
      const { name, processes } = await newRateLimit(limits);
      const seen = await runTraffic(time, provider, processes, name, {
        ...{ callers: 100, forMs: minutes * MINUTE_MS },
        ask: (id, { input }) => ({ id, input, output: 4096, learn: 'answers' }),
      });
      const accepted = seen.filter(({ rejected }) => !rejected);
      // Exclude the first minute, during which the rate limiter learns the typical response length.
      const counted = accepted.filter(
        ({ ended }) => ended > start + MINUTE_MS && ended <= start + minutes * MINUTE_MS,
      );
      const tokens = counted.reduce((sum, call) => sum + call.tokens, 0);
      const used = tokens / TOKENS_PER_MINUTE / (minutes - 1);
      expect(used).toBeGreaterThanOrEqual(expected.used);
      expect(1 - accepted.length / seen.length).toBeLessThanOrEqual(expected.rejected);
      expect(maxInAMinute(accepted) / TOKENS_PER_MINUTE).toBeLessThanOrEqual(expected.most);
    },
  );

  test.each<[string, RateLimitOptions, LimitOptions, LimitOptions, number, number]>([
    [
      'uses at least 95 percent of the configured request limit',
      { minute: { requests: 600 } },
      { requestsPerMinute: 600 },
      { requestsPerMinute: 600 },
      0,
      0.95 * 600,
    ],
    [
      'adapts when the provider halves its limit',
      { minute: { requests: 600 } },
      { requestsPerMinute: 600 },
      { requestsPerMinute: 300 },
      0.05,
      0.85 * 300,
    ],
    [
      "discovers the provider's concurrency limit",
      {},
      { concurrentLimit: 20 },
      { concurrentLimit: 20 },
      0.02,
      // 20 concurrent requests of 2 s each make 600 requests per minute.
      0.7 * 600,
    ],
  ])(
    'under sustained load from many callers, the rate limiter %s',
    async (_what, limits, before, then, rejected, perMinute) => {
      const start = time.now;
      const changes = 2 * MINUTE_MS;
      const provider = slidingProvider(before);
      const { name, processes } = await newRateLimit(limits);
      const seen = await runTraffic(time, provider, processes, name, {
        ...{ callers: before.concurrentLimit ? 100 : 60, forMs: 7 * MINUTE_MS, retryAfter: false },
        length: (chance) => ({ input: 10, output: 10, takesMs: 2000 * (0.5 + chance()) }),
        ask: (id) => ({ id }),
        meanwhile: (after) => after(changes, () => provider.setLimits(then)),
      });
      const after = seen.filter(({ arrived }) => arrived > start + changes);
      const accepted = after.filter((call) => !call.rejected);
      const late = accepted.filter(({ arrived }) => arrived > start + changes + MINUTE_MS);
      expect(1 - accepted.length / after.length).toBeLessThanOrEqual(rejected);
      expect(late.length / 4).toBeGreaterThanOrEqual(perMinute);
    },
  );
});

describe("with a configured limit far below the provider's reported limit", () => {
  const CONFIGURED = 60_000;
  const REPORTED = 100 * CONFIGURED;

  test.each([
    ['azure', 'stays the same', REPORTED],
    ['azure', 'doubles', 2 * REPORTED],
    ['azure', 'halves', REPORTED / 2],
    ['openai', 'stays the same', REPORTED],
    ['openai', 'doubles', 2 * REPORTED],
  ] as const)(
    'the rate limiter keeps to the configured limit when the limit reported by %s %s',
    async (countsAs, _change, tokensPerMinute) => {
      const scenario = { ...llmScenarios.openai, countsAs, input: 900, maxOutput: 100 };
      const provider = new Limits(() => time.now, scenario, { tokensPerMinute: REPORTED });
      const { name, processes } = await newRateLimit({ minute: { total: CONFIGURED } });
      const start = time.now;
      const seen = await runTraffic(time, provider, processes, name, {
        ...{ callers: 10, maxOutput: 100, saysLimits: true, forMs: 3 * MINUTE_MS },
        length: () => ({ input: 900, output: 100, takesMs: 2000 }),
        ask: (id) => ({ id, ...askOf(scenario) }),
        meanwhile: (after) => after(MINUTE_MS, () => provider.setLimits({ tokensPerMinute })),
      });
      const shares = [0, 1, 2].map((minute) => {
        const sent = seen.filter(
          ({ arrived }) => Math.floor((arrived - start) / MINUTE_MS) === minute,
        );
        return sent.reduce((sum, { tokens }) => sum + tokens, 0) / CONFIGURED;
      });
      // A token bucket starts full, so the first minute can use twice the limit.
      expect(shares[0]).toBeLessThanOrEqual(2.1);
      for (const share of shares.slice(1)) {
        expect(share).toBeGreaterThanOrEqual(0.9);
        expect(share).toBeLessThanOrEqual(1.1);
      }
    },
  );

  test.each(['azure', 'openai'] as const)(
    '%s: lowering the configured limit takes effect before the current minute ends',
    async (countsAs) => {
      const scenario = { ...llmScenarios.openai, countsAs, input: 900, maxOutput: 100 };
      const provider = new Limits(() => time.now, scenario, { tokensPerMinute: REPORTED });
      const { name, processes } = await newRateLimit({ minute: { total: REPORTED / 2 } });
      time.now = Math.ceil(time.now / MINUTE_MS) * MINUTE_MS;
      const loweredAt = time.now + 10_000;
      const lower = async () => {
        await processes[0]?.create(name, { minute: { total: CONFIGURED } }, { ifThere: 'update' });
      };
      const seen = await runTraffic(time, provider, processes, name, {
        ...{ callers: 10, maxOutput: 100, saysLimits: true, forMs: MINUTE_MS },
        length: () => ({ input: 900, output: 100, takesMs: 2000 }),
        ask: (id) => ({ id, ...askOf(scenario) }),
        meanwhile: (after) => after(loweredAt - time.now, lower),
      });
      const later = seen.filter(({ arrived }) => arrived > loweredAt);
      const share = later.reduce((sum, { tokens }) => sum + tokens, 0) / CONFIGURED;
      // Without a limit, these callers would use four times `CONFIGURED`. The upper bound is higher for OpenAI, because
      // its token bucket refills during the minute.
      expect(share).toBeLessThanOrEqual(countsAs === 'azure' ? 1.1 : 2);
      expect(share).toBeGreaterThan(0.5);
    },
  );
});
