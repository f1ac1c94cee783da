import { behaviourOf } from '../../../../../../nodes/lib/forms/versions';
import { EventEmitter, once } from 'node:events';

import { SpanKind } from '@opentelemetry/api';

import { busy } from '../../../../../../src/engine/metering/budgetRules';
import { costsWith, newCallback, request } from '../../../../../support/engine/rateLimitCallback';
import {
  recordTelemetry,
  type RecordedTelemetry,
} from '../../../../../support/mocks/recordTelemetry';

const answer = (usage: object) => ({
  generations: [[{ text: 'four', message: { usage_metadata: usage } }]],
});
const errorWith = (more: object, message = 'x') => Object.assign(new Error(message), more);
const limited = (headers: object = {}) => errorWith({ status: 429, headers }, '429 Too many');

test('a request reserves rate limit capacity before it starts, and reports its usage when it ends', async () => {
  const { callback, enter, asked, reported, shown } = newCallback();
  // The callback may be registered in two LangChain callback lists, and so be invoked twice.
  await Promise.all([enter('run', request), enter('run', request)]);
  expect(asked).toMatchObject([
    {
      rateLimit: 'b',
      maxMs: 1000,
      ask: { input: 10, output: 100, outputOnArrival: 0, learn: 'w:Model:m', begun: false },
    },
  ]);
  await callback.end('run', answer({ input_tokens: 7, output_tokens: 3 }));
  await callback.end('run', answer({ input_tokens: 7, output_tokens: 3 }));
  expect(reported).toEqual([[1, 'end', { input: 7, output: 3, ok: true }]]);
  expect(shown).toEqual([
    {
      rate_limit: 'b',
      model: 'm',
      estimated: { input_tokens: 10, output_tokens: 100 },
      waited_seconds: 0.005,
      reserved: { input_tokens: 10, output_tokens: 100 },
      used: { input_tokens: 7, output_tokens: 3, cost_usd: null, counted_by: 'provider' },
    },
  ]);
});

test('requests get priority at the rate limiter if their parent execution has already made a request', async () => {
  await newCallback({ executions: ['parent'] }).enter('a', request);
  const begun = async (executions: string[]) => {
    const { enter, asked } = newCallback({ executions });
    await enter('b', request);
    return asked[0]?.ask.begun;
  };
  expect([await begun(['child', 'parent']), await begun(['other'])]).toEqual([true, false]);
});

const FAILED = ['end', { ok: false }];
const CLOSED = ['refused', 86_400_000];

test.each<[what: string, error: unknown, report: unknown[]]>([
  ['429 with seconds', limited(new Headers({ 'retry-after': '7' })), ['refused', 7000]],
  ['429 with milliseconds', limited({ 'retry-after-ms': '1500' }), ['refused', 1500]],
  ['429 without Retry-After', limited(), ['refused', undefined]],
  ['429 as a cause', { httpCode: '429', cause: limited() }, ['refused', undefined]],
  ['429 about credits', errorWith({ status: 429 }, 'You exceeded your current quota'), CLOSED],
  ['402', errorWith({ status: 402 }), CLOSED],
  ['400', errorWith({ status: 400 }), ['end', { input: 0, output: 0, ok: false }]],
  ['503', errorWith({ status: 503 }), ['refused', undefined]],
  ['500', errorWith({ status: 500 }), FAILED],
  ['a refused connection', errorWith({ cause: { code: 'ECONNREFUSED' } }), ['notSent']],
  ['a lost connection', { code: 'ECONNRESET' }, FAILED],
  ['a stopped execution', errorWith({ name: 'AbortError' }), FAILED],
])(
  'a failed request is reported to the rate limiter according to its error: %s',
  async (_what, error, report) => {
    const { callback, enter, reported } = newCallback();
    await enter('run', request);
    await callback.fail('run', error);
    expect(reported).toEqual([[1, ...report]]);
  },
);

test('time spent waiting for a budget is deducted from Max Wait for the rate limit', async () => {
  const costs = costsWith({});
  const { enter, asked } = newCallback({
    costs: {
      reserve: async (...given) =>
        Object.defineProperty(await costs.reserve(...given), 'waitedMs', { value: 5 }),
    },
  });
  await enter('run', request);
  expect(asked).toMatchObject([{ maxMs: 995 }]);
});

describe('after the model has stopped retrying, a failed request', () => {
  test('is sent again after a 429, within what is left of Max Wait', async () => {
    const { callback, enter, asked, reported, shown } = newCallback();
    await enter('run', request);
    expect(await callback.waitOut('run', limited({ 'retry-after': '2' }))).toBe(true);
    await callback.end('run', answer({ input_tokens: 7, output_tokens: 3 }));
    expect(asked.map(({ maxMs }) => maxMs)).toEqual([1000, 995]);
    expect(reported).toEqual([
      [1, 'refused', 2000],
      [2, 'end', { input: 7, output: 3, ok: true }],
    ]);
    expect(shown).toEqual([expect.objectContaining({ requests: 2 })]);
  });

  test('backs off despite Retry-After: 0, and fails after Max Wait', async () => {
    const { callback, enter, asked } = newCallback();
    await enter('run', request);
    while (await callback.waitOut('run', limited({ 'retry-after': '0' })));
    expect(asked.map(({ maxMs }) => maxMs)).toEqual([1000, 995, 490, 0]);
  });

  test.each<[what: string, error: unknown]>([
    ['a lack of credit', errorWith({ status: 429 }, 'You exceeded your current quota')],
    ['a daily quota', errorWith({ status: 429 }, 'Rate limit reached on requests per day (RPD)')],
    ['a prompt above the limit', errorWith({ status: 429 }, 'Request too large for gpt-4o')],
    ['an outage', errorWith({ status: 503 })],
    ['a timeout', errorWith({}, 'Request timed out.')],
  ])('is not sent again after %s', async (_what, error) => {
    const { callback, enter, asked } = newCallback();
    await enter('run', request);
    expect([await callback.waitOut('run', error), asked.length]).toEqual([false, 1]);
  });

  test('is not sent again if "When Rate Limit Is Reached" is set to "Fail Immediately"', async () => {
    const { callback, enter } = newCallback({ maxMs: 0 });
    await enter('run', request);
    expect(await callback.waitOut('run', limited())).toBe(false);
  });

  test('is resent without a new reservation if capacity was already reserved for a retry', async () => {
    const { callback, enter, asked, reported } = newCallback();
    const error = limited();
    await enter('run', request);
    await callback.repeat(error, 2);
    expect(
      await callback.waitOut('run', { message: '429 wrapped', status: 429, cause: error }),
    ).toBe(true);
    await callback.end('run', answer({ input_tokens: 7, output_tokens: 3 }));
    expect([asked.length, reported.length]).toEqual([2, 2]);
  });

  test('is resent, and any further retries by the model are still rate-limited', async () => {
    const { callback, enter, asked } = newCallback();
    await enter('run', request);
    await callback.repeat(errorWith({ status: 500 }), 1);
    await callback.waitOut('run', limited());
    await callback.repeat(errorWith({ status: 500 }), 1);
    expect(asked).toHaveLength(4);
  });

  test('releases its reserved capacity if the request is stopped while waiting to be resent', async () => {
    const events = new EventEmitter();
    const { callback, enter, reported } = newCallback({}, async (_options, nth, grant) => {
      if (nth === 1) return grant();
      events.emit('waiting');
      await once(events, 'granted');
      return grant();
    });
    await enter('run', request);
    const waited = callback.waitOut('run', limited());
    await once(events, 'waiting');
    await callback.fail('run', new Error('stopped'));
    events.emit('granted');
    await waited;
    expect(reported).toEqual([
      [1, 'refused', undefined],
      [2, 'notSent'],
    ]);
  });
});

describe('if the rate limit rejects a request that is to be resent', () => {
  const blocked = { kind: 'timed_out', last: { kind: 'blocked', ms: 9000 }, waitedMs: 0 } as const;
  const started = async (options: Parameters<typeof newCallback>[0]) => {
    const made = newCallback(options, (_options, nth, grant) => (nth === 1 ? grant() : blocked));
    await made.enter('run', request);
    return made;
  };

  test("the node gets the provider's error in version 4, and the request is recorded once", async () => {
    const { passesRefusalOn } = behaviourOf({ typeVersion: 4 });
    const { callback, reported } = await started({ passesRefusalOn });
    expect(await callback.waitOut('run', limited())).toBe(false);
    await callback.fail('run', limited());
    expect(reported).toEqual([[1, 'refused', undefined]]);
  });

  test("the node gets the rate limit's error in earlier versions", async () => {
    const { passesRefusalOn } = behaviourOf({ typeVersion: 3 });
    const { callback } = await started({ passesRefusalOn });
    await expect(callback.waitOut('run', limited())).rejects.toThrow('Rate limit "b" is blocked');
  });

  test("a model with a fallback ends its own retries with the provider's error", async () => {
    const { callback, asked } = await started({ hasFallback: true });
    const error = errorWith({ status: 503 });
    await expect(callback.repeat(error, 2)).rejects.toBe(error);
    expect(asked).toMatchObject([{ skipsBlock: true }, { skipsBlock: true }]);
  });
});

describe('a model with a fallback', () => {
  test('does not resend a request after a 429', async () => {
    const { callback, enter, asked } = newCallback({ hasFallback: true });
    await enter('run', request);
    expect([await callback.waitOut('run', limited()), asked.length]).toEqual([false, 1]);
  });

  test('gets no extra backoff between its own retries', async () => {
    const { callback, enter, asked } = newCallback({ hasFallback: true });
    await enter('run', request);
    await callback.repeat(limited(), 2);
    await callback.repeat(limited(), 2);
    expect(asked.map(({ maxMs }) => maxMs)).toEqual([1000, 995, 990]);
  });
});

test.each([true, false])(
  'a budget that other requests have reserved ends the execution only if a fallback model would take over: %s',
  async (hasFallback) => {
    const endExecution = jest.fn();
    const costs = { reserve: () => Promise.reject(busy(true)) };
    const { enter } = newCallback({ hasFallback, costs, endExecution });
    await expect(enter('run', request)).rejects.toThrow('reserved the remaining budget');
    expect(endExecution).toHaveBeenCalledTimes(Number(hasFallback));
  },
);

describe('a refused Flex request', () => {
  const flex = { ...request, serviceTier: 'flex' };
  const NO_BLOCK = [1, 'end', { input: 0, output: 0, ok: false }];

  test.each<[what: string, error: unknown, report: unknown[]]>([
    ['no block after a 429', limited(), NO_BLOCK],
    ['no block after a 503', errorWith({ status: 503 }), NO_BLOCK],
    ['a block if the credits are exhausted', errorWith({ status: 402 }), [1, ...CLOSED]],
  ])('causes %s', async (_what, error, report) => {
    const { callback, enter, reported } = newCallback();
    await enter('run', flex);
    await callback.fail('run', error);
    expect(reported).toEqual([report]);
  });

  test('waits out the retry delay by itself, and is given up if the delay exceeds Max Wait', async () => {
    const { callback, enter, asked } = newCallback();
    await enter('run', flex);
    expect(await callback.waitOut('run', limited({ 'retry-after-ms': '200' }))).toBe(true);
    expect(await callback.waitOut('run', limited({ 'retry-after-ms': '800' }))).toBe(false);
    expect(asked.map(({ maxMs }) => maxMs)).toEqual([1000, 795]);
  });
});

test('a Retry-After header may be an HTTP date', async () => {
  const { callback, enter, reported } = newCallback();
  await enter('run', request);
  const at = new Date(Date.now() + 60_000).toUTCString();
  await callback.fail('run', limited(new Headers({ 'retry-after': at })));
  const [[, , ms]] = reported as [[number, string, number]];
  expect(ms).toBeGreaterThan(50_000);
  expect(ms).toBeLessThanOrEqual(60_000);
});

describe('a model that retries a failed request by itself', () => {
  test('reserves rate limit capacity again for the retry', async () => {
    const { callback, enter, asked, reported, shown } = newCallback();
    await enter('run', request);
    await callback.repeat(limited({ 'retry-after': '2' }), 2);
    await callback.end('run', answer({ input_tokens: 7, output_tokens: 3 }));
    expect(asked.map(({ ask }) => ask.begun)).toEqual([false, true]);
    expect(reported).toEqual([
      [1, 'refused', 2000],
      [2, 'end', { input: 7, output: 3, ok: true }],
    ]);
    expect(shown).toEqual([expect.objectContaining({ requests: 2, waited_seconds: 0.01 })]);
  });

  test('reserves no more rate limit capacity after its last attempt', async () => {
    const { callback, enter, asked, reported } = newCallback();
    const [first, last] = [1, 2].map(() => errorWith({ status: 500 }));
    await enter('run', request);
    await callback.repeat(first, 1);
    await callback.repeat(last, 1);
    await callback.fail('run', last);
    expect(asked).toHaveLength(2);
    expect(reported).toEqual([
      [1, ...FAILED],
      [2, ...FAILED],
    ]);
  });

  test('releases a reservation that it did not use', async () => {
    const { callback, enter, reported, shown } = newCallback();
    const error = errorWith({ status: 500 });
    await enter('run', request);
    await callback.repeat(error, 2);
    await callback.fail('run', { message: 'wrapped', cause: error });
    expect(reported).toEqual([
      [1, ...FAILED],
      [2, 'notSent'],
    ]);
    expect(shown).toEqual([expect.not.objectContaining({ requests: 2 })]);
  });

  test('fails when the rate limiter rejects the retry', async () => {
    const { callback, enter, reported, shown } = newCallback({}, (_options, nth, grant) =>
      nth === 1 ? grant() : { kind: 'unknown' },
    );
    const message = '"b" does not exist';
    await enter('run', request);
    await expect(callback.repeat(limited(), 2)).rejects.toThrow(message);
    await callback.fail('run', new Error('x'));
    expect(reported).toEqual([[1, 'refused', undefined]]);
    expect(shown).toEqual([expect.stringContaining(message)]);
  });
});

test('a request still in flight when its execution ends is reported once as failed, and keeps its reserved tokens', async () => {
  const { callback, enter, reported } = newCallback();
  await enter('run', request);
  callback.close();
  callback.close();
  await callback.end('run', answer({}));
  expect(reported).toEqual([[1, ...FAILED]]);
});

test('a request in flight is reported as failed as soon as its execution is stopped', async () => {
  const stop = new AbortController();
  const { enter, reported } = newCallback({ cancelled: stop.signal });
  await enter('run', request);
  stop.abort();
  expect(reported).toEqual([[1, ...FAILED]]);
});

test('a request stops waiting for the rate limit when its execution is stopped', async () => {
  const stop = new AbortController();
  const { enter, shown } = newCallback(
    { cancelled: stop.signal },
    ({ signal }) =>
      new Promise((_, reject) => {
        signal?.addEventListener('abort', () => reject(new Error('closed')));
        stop.abort();
      }),
  );
  const entered = enter('run', request);
  const message = 'The execution ended while this request was waiting for rate limit "b"';
  await expect(entered).rejects.toThrow(message);
  expect(shown).toEqual([message]);
});

describe('telemetry', () => {
  let recorded: RecordedTelemetry;
  beforeEach(() => {
    recorded = recordTelemetry();
  });
  afterEach(() => recorded.stop());

  test("records a span per request in the task's trace, with token counts but no response or error text", async () => {
    const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
    const { callback, enter } = newCallback({ traced: { provider: 'openai', traceparent } });
    await enter('good', request);
    await callback.end('good', answer({ input_tokens: 7, output_tokens: 3 }));
    await enter('bad', request);
    await callback.fail('bad', errorWith({ status: 400 }, 'sk-secret'));
    const place = { name: 'chat m', traceId: 'a'.repeat(32), parentSpanId: 'b'.repeat(16) };
    const attributes = {
      'gen_ai.operation.name': 'chat',
      'gen_ai.provider.name': 'openai',
      'gen_ai.request.model': 'm',
      'gen_ai.usage.input_tokens': 7,
      'gen_ai.usage.output_tokens': 3,
      'agent_swarm.rate_limit.name': 'b',
    };
    expect(recorded.spans).toMatchObject([
      { ...place, kind: SpanKind.CLIENT, failed: false, attributes },
      { ...place, failed: true, attributes: { 'error.type': '400' } },
    ]);
    const tokens = recorded.values.filter(({ metric }) => metric === 'gen_ai.client.token.usage');
    expect(tokens.map(({ value }) => value)).toEqual([7, 3]);
    expect(JSON.stringify(recorded)).not.toMatch(/four|sk-secret/);
  });

  test('records only the wait span for a request that the rate limiter rejects', async () => {
    const { enter } = newCallback({}, () => ({ kind: 'unknown' }));
    await expect(enter('run', request)).rejects.toThrow();
    expect(recorded.spans).toMatchObject([{ name: 'wait for rate limit', failed: true }]);
  });
});
