import { readGateSettings, readPrices } from '../../../../../nodes/lib/metering/settings';

const RATE_LIMIT = { __rl: true, mode: 'name', value: 'b' };
const read = (form: Record<string, unknown>) =>
  readGateSettings(
    {
      getNodeParameter: ((name: string, _index: number, otherwise: unknown) =>
        ({ rateLimit: RATE_LIMIT, ...form })[name] ?? otherwise) as never,
    },
    0,
  );

test('by default, Max Wait is 10 minutes and the output estimate is 4096 tokens', () => {
  expect(read({})).toEqual({
    rateLimit: 'b',
    limits: undefined,
    maxMs: 10 * 60_000,
    charsPerToken: 4,
    maxOutputTokens: 4096,
  });
  expect(read({ rateLimit: '', ifFull: 'fail' })).toMatchObject({ rateLimit: undefined, maxMs: 0 });
});

test('custom rate limit settings are read, even if an expression returns a number as a string', () => {
  const form = {
    limits: { strict: true },
    maxWaitMinutes: '0.5',
    'options.charsPerToken': 1.5,
    'options.maxOutputTokens': 100,
  };
  expect(read(form)).toMatchObject({
    limits: { strict: true },
    maxMs: 30_000,
    charsPerToken: 1.5,
    maxOutputTokens: 100,
    unboundedOutput: 100,
  });
});

test('a limit whose expression yields null is not set', () => {
  const { limits } = read({ limits: { requestsPerMinute: null, tokensPerMinute: 500 } });
  expect(limits?.minute).toEqual({ total: 500 });
});

test.each([
  ['Max Wait', { maxWaitMinutes: -1 }],
  ['Characters per Token', { 'options.charsPerToken': 0 }],
  ['Max Output Tokens', { 'options.maxOutputTokens': 'many' }],
  ['Requests per Minute', { limits: { requestsPerMinute: 0 } }],
  [
    'Tokens per Day has an expression that returned no value',
    { limits: { tokensPerDay: undefined } },
  ],
])('an invalid setting is rejected with an error containing "%s"', (field, form) => {
  expect(() => read(form)).toThrow(field);
});

describe('custom prices', () => {
  const prices = (given?: object) =>
    readPrices(
      {
        getNode: () => ({ typeVersion: 2.1 }) as never,
        getNodeParameter: (() => given ?? null) as never,
      },
      0,
    );

  test('are in dollars per million tokens, and may be 0', () => {
    expect([prices(), prices({})]).toEqual([undefined, undefined]);
    expect(prices({ input: 0, output: '1.5' })).toEqual({ input: 0, output: 1.5 });
    expect(prices({ input: 2, cachedInput: 0.2, output: 8 })).toMatchObject({ cached: 0.2 });
  });

  test.each([
    ['Output Price', { input: 1 }],
    ['Input Price', { cachedInput: 1 }],
    ['Input Price', { input: -1, output: 1 }],
    ['Output Price', { input: 1, output: 'cheap' }],
  ])('are rejected because %s is missing or invalid in %j', (field, given) => {
    expect(() => prices(given)).toThrow(field);
  });
});
