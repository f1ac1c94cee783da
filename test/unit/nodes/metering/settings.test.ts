import { readGateSettings, readPrices } from '../../../../nodes/metering/settings';

const RATE_LIMIT = { __rl: true, mode: 'name', value: 'b' };
const read = (form: Record<string, unknown>) =>
  readGateSettings(
    {
      getNodeParameter: ((name: string, _index: number, otherwise: unknown) =>
        ({ rateLimit: RATE_LIMIT, ...form })[name] ?? otherwise) as never,
    },
    0,
  );

test('an unchanged form waits for 10 minutes and expects 4096 output tokens', () => {
  expect(read({})).toEqual({
    rateLimit: 'b',
    limits: undefined,
    maxMs: 10 * 60_000,
    charsPerToken: 4,
    maxOutputTokens: 4096,
  });
  expect(read({ rateLimit: '', ifFull: 'fail' })).toMatchObject({ rateLimit: undefined, maxMs: 0 });
});

test('a changed form is read, also if an expression returns text', () => {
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
])('an error about %s names the field', (field, form) => {
  expect(() => read(form)).toThrow(field);
});

describe('own prices', () => {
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
  ])('without a valid %s are an error: %j', (field, given) => {
    expect(() => prices(given)).toThrow(field);
  });
});
