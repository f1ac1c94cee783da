import { readProviderLimits } from '../../../../src/llm/rateLimiter/providerHeaders';

const SENT_AT = Date.parse('2026-12-01T12:34:19Z');
const read = (provider: string, headers: Record<string, string>) =>
  readProviderLimits(provider, new Map(Object.entries(headers)), SENT_AT);
const openai = (limit: object, remaining: object, reset: object = {}) =>
  Object.fromEntries(
    Object.entries({ limit, remaining, reset }).flatMap(([what, values]) =>
      Object.entries(values).map(([name, value]) => [`x-ratelimit-${what}-${name}`, String(value)]),
    ),
  );

describe('rate limit headers captured from providers', () => {
  test('OpenAI: request and token limits are read as continuously refilling buckets', () => {
    const headers = openai(
      { requests: 500, tokens: 160_000 },
      { requests: 499, tokens: 159_976 },
      { requests: '120ms', tokens: '9ms' },
    );
    expect(read('openai', headers)).toEqual({
      refill: 'continuous',
      counts: 'refunded',
      limits: {
        requests: { limit: 500, remaining: 499, resetMs: 120 },
        total: { limit: 160_000, remaining: 159_976, resetMs: 9 },
      },
    });
  });

  test("OpenAI: the project's token limit is used when it is below the general token limit", () => {
    const headers = openai(
      { requests: 10_000, tokens: 200_000, 'project-tokens': 60_000 },
      { requests: 9999, tokens: 199_978, 'project-tokens': 57_000 },
      { requests: '8.64s', tokens: '6ms', 'project-tokens': '3s' },
    );
    expect(read('openai', headers)?.limits).toEqual({
      total: { limit: 60_000, remaining: 57_000, resetMs: 3000 },
    });
  });

  test('Groq: only the token limit is read, because the request limit is per day', () => {
    const headers = openai(
      { requests: 14_400, tokens: 18_000 },
      { requests: 14_370, tokens: 17_997 },
      { requests: '2m59.56s', tokens: '7.66s' },
    );
    expect(read('groq', headers)).toEqual({
      refill: 'continuous',
      counts: 'refunded',
      limits: { total: { limit: 18_000, remaining: 17_997, resetMs: 7660 } },
    });
  });

  test('Mistral: the token limit is read as a one-minute window that resets in 40 s', () => {
    const headers = {
      'ratelimitbysize-limit': '500000',
      'ratelimitbysize-remaining': '467993',
      'ratelimitbysize-reset': '40',
      'ratelimitbysize-query-cost': '32007',
      'x-ratelimitbysize-limit-minute': '500000',
      'x-ratelimitbysize-remaining-minute': '467993',
      'x-ratelimitbysize-limit-month': '1000000000',
      'x-ratelimitbysize-remaining-month': '999967993',
    };
    expect(read('mistral_ai', headers)).toEqual({
      refill: 'minute',
      counts: 'kept',
      limits: { total: { limit: 500_000, remaining: 467_993, resetMs: 40_000 } },
    });
  });

  test('Cohere: the request limit of a trial key is read', () => {
    const headers = {
      'x-endpoint-monthly-call-limit': '1000',
      'x-trial-endpoint-call-limit': '20',
      'x-trial-endpoint-call-remaining': '19',
    };
    expect(read('cohere', headers)?.limits).toEqual({ requests: { limit: 20, remaining: 19 } });
  });
});

describe("Anthropic's rate limit headers", () => {
  const anthropic = (tokens: string) => ({
    'anthropic-ratelimit-requests-limit': '50',
    'anthropic-ratelimit-requests-remaining': '49',
    'anthropic-ratelimit-requests-reset': '2026-12-01T12:34:20Z',
    'anthropic-ratelimit-input-tokens-limit': '30000',
    'anthropic-ratelimit-input-tokens-remaining': '30000',
    'anthropic-ratelimit-input-tokens-reset': '2026-12-01T12:34:19Z',
    'anthropic-ratelimit-output-tokens-limit': '8000',
    'anthropic-ratelimit-output-tokens-remaining': '4000',
    'anthropic-ratelimit-output-tokens-reset': '2026-12-01T12:34:49Z',
    'anthropic-ratelimit-tokens-limit': tokens,
    'anthropic-ratelimit-tokens-remaining': '10000',
  });

  test('set no total token limit if the reported total is just the sum of the input and output limits', () => {
    expect(read('anthropic', anthropic('38000'))).toEqual({
      refill: 'continuous',
      counts: 'produced',
      limits: {
        requests: { limit: 50, remaining: 49, resetMs: 1000 },
        input: { limit: 30_000, remaining: 30_000, resetMs: 0 },
        output: { limit: 8000, remaining: 4000, resetMs: 30_000 },
      },
    });
  });

  test('set a total token limit if that limit is below the sum of the input and output limits', () => {
    expect(read('anthropic', anthropic('20000'))?.limits.total).toEqual({
      limit: 20_000,
      remaining: 10_000,
    });
  });
});

test.each([
  ['Azure reports requests per ten seconds', 'azure.ai.openai', 120, 114],
  ['xAI reports requests per minute', 'x_ai', 20, 19],
])(
  'a request limit is converted to a per-minute limit and paced evenly when %s',
  (_what, provider, limit, remaining) => {
    expect(read(provider, openai({ requests: 20 }, { requests: 19 }))?.limits).toEqual({
      requests: { limit, remaining, evenly: true },
    });
  },
);

test.each([
  ['xAI, which sends no reset time', 'x_ai', 'continuous'],
  ['Azure, which uses one-minute windows', 'azure.ai.openai', 'minute'],
  ['LiteLLM, which uses OpenAI header names', 'openai_compatible', 'continuous'],
  ['other providers that use OpenAI header names', 'together', 'continuous'],
])('the token limit and refill mode are read from the headers of %s', (_what, provider, refill) => {
  expect(read(provider, openai({ tokens: 1000 }, { tokens: 0 }))).toMatchObject({
    refill,
    limits: { total: { limit: 1000, remaining: 0 } },
  });
});

test.each([
  ['no headers', {}],
  ['a limit of -1', openai({ tokens: -1 }, { tokens: -1 })],
  ['a limit of 0', openai({ tokens: 0 }, { tokens: 0 })],
  ['only the remaining count', openai({}, { tokens: 9000 })],
  ['only the limit', openai({ tokens: 9000 }, {})],
  ['non-numeric values', openai({ tokens: 'many' }, { tokens: '' })],
  ['an unrecognised limit header', { 'x-ratelimit-limit': '20', 'retry-after': '3' }],
])('no rate limit is read from a response with %s', (_what, headers) => {
  expect(read('azure.ai.openai', headers)).toBeUndefined();
});

describe("LiteLLM's rate limit headers", () => {
  const scope = (name: string, unit: string, limit: number, remaining: number) => ({
    [`x-ratelimit-${name}-limit-${unit}`]: String(limit),
    [`x-ratelimit-${name}-remaining-${unit}`]: String(remaining),
  });

  test("set an API key's request and token limits, which reset every minute", () => {
    const headers = {
      ...scope('api_key', 'requests', 6, 5),
      ...scope('api_key', 'tokens', 600, 599),
      ...scope('api_key', 'max_parallel_requests', 2, 1),
    };
    expect(read('openai_compatible', headers)).toEqual({
      refill: 'minute',
      counts: 'refunded',
      limits: { requests: { limit: 6, remaining: 5 }, total: { limit: 600, remaining: 599 } },
    });
  });

  test('combine into the lowest limit and lowest remaining count across scopes', () => {
    const headers = {
      ...scope('api_key', 'requests', 60, 59),
      ...scope('team', 'requests', 1000, 2),
      ...scope('user', 'tokens', 9000, -40),
      ...scope('model_per_key', 'tokens', 7000, 7000),
    };
    expect(read('anthropic', headers)?.limits).toEqual({
      requests: { limit: 60, remaining: 2 },
      total: { limit: 7000, remaining: 0 },
    });
  });

  test.each([
    [500, { refill: 'minute', limits: { requests: { limit: 60 } } }],
    [10, { refill: 'continuous', limits: { requests: { limit: 10 } } }],
  ])(
    'are compared with a provider limit of %d requests, and the lower limit applies',
    (requests, expected) => {
      const headers = {
        ...openai({ requests }, { requests }),
        ...scope('api_key', 'requests', 60, 59),
      };
      expect(read('openai_compatible', headers)).toMatchObject(expected);
    },
  );
});
