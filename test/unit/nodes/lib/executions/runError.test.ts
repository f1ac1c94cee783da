import { createRequire } from 'node:module';
import { join } from 'node:path';

import * as fc from 'fast-check';
import { NodeApiError, type INode } from 'n8n-workflow';

import { readRunError } from '../../../../../nodes/lib/executions/runError';
import { HOUR_MS } from '../../../../../src/base/core/time';
import type { RunError } from '../../../../../src/base/domain/outcome';
import { NON_RETRYABLE_STATUSES } from '../../../../../src/base/domain/settings';
import * as failures from '../../../../../src/base/failures/classify';
import { TaskData } from '../../../../../src/base/failures/taskData';
import { misleadingText } from '../../../../support/data/misleadingTexts';
import { unpackRelease } from '../../../../support/releases/release';
import { expectLinearTime } from '../../../../support/time/linearTime';
import { answerOf, REFUSALS } from '../../../../support/llm/refusals';

const NOW = Date.parse('2026-01-01T00:00:00Z');
const read = (error: unknown, ...also: unknown[]) => readRunError(error, also, { now: NOW });

/** Builds an error in the shape that the OpenAI SDK throws. */
const sdkError = (status: number, code: string, message: string, headers = new Headers()) =>
  Object.assign(new Error(`${status} ${message}`), {
    status,
    headers,
    code,
    error: { message, code },
  });

test.each<[where: string, error: unknown, status: number | undefined]>([
  ['read from a string', { httpCode: '503' }, 503],
  ['read from a number', { status: 404 }, 404],
  ['read from an axios error', { code: 'ERR_BAD_REQUEST', response: { status: 422 } }, 422],
  ['read from the cause', { message: 'x', cause: sdkError(401, 'invalid_api_key', 'no') }, 401],
  ['read from a JSON string body', { error: '{"error": {"code": 400, "message": "bad"}}' }, 400],
  [
    'read from the message list of an n8n error',
    { messages: ['429 Rate limit reached.\n\nSee https://x'] },
    429,
  ],
  ['read from an axios error message', 'Request failed with status code 500', 500],
  ['read from an n8n error message', 'The service is receiving too many requests from you', 429],
  ['undefined for a network error', { httpCode: 'ECONNRESET' }, undefined],
  ['undefined for a message that merely starts with a number', '404 rows are missing', undefined],
  ['undefined for a database error', { httpCode: null, code: '23505' }, undefined],
])('when an execution error is parsed, its HTTP status is %s', (_where, error, status) => {
  expect(read(error).httpStatus).toBe(status);
});

test.each<[where: string, error: unknown, code: string | undefined]>([
  ['read from httpCode', { httpCode: 'ECONNRESET' }, 'ECONNRESET'],
  ['read from the cause', { cause: { code: 'ETIMEDOUT' } }, 'ETIMEDOUT'],
  [
    'read from the body in preference to the axios code',
    { code: 'ERR_BAD_REQUEST', error: '{"error":{"code":"insufficient_quota"}}' },
    'insufficient_quota',
  ],
  ['read from an aggregate error', { errors: [{ code: 'ECONNREFUSED' }] }, 'ECONNREFUSED'],
  ['undefined if it is just an HTTP status', { code: '429' }, undefined],
])('when an execution error is parsed, its error code is %s', (_where, error, code) => {
  expect(read(error).code).toBe(code);
});

const withHeaders = (headers: object) => ({ message: 'x', cause: { headers } });

test.each<[ms: number | undefined, error: unknown]>([
  [7000, withHeaders(new Headers({ 'Retry-After': '7' }))],
  [7000, { errorResponse: { headers: { 'Retry-After': '7' } } }],
  [7400, withHeaders({ 'retry-after': '8', 'retry-after-ms': '7400' })],
  [60_000, withHeaders({ 'retry-after': 'Thu, 01 Jan 2026 00:01:00 GMT' })],
  [0, withHeaders({ 'retry-after': 'Wed, 31 Dec 2025 23:00:00 GMT' })],
  [1000, { message: 'try again in 9s', headers: { 'retry-after': 1 } }],
  [undefined, withHeaders({ 'retry-after': 'soon' })],
  [1200, 'Please try again in 1.2s.'],
  [360_000, { description: 'Please try again in 6m0s' }],
  [500, 'Please try again in 500ms'],
  [26_000, 'Please retry after 26 seconds.'],
  [3_723_500, { messages: ['Please retry in 1h2m3.5s'] }],
  [120_000, 'Try again in 2 minutes, please'],
  [undefined, 'Please try again in a moment'],
  [3_600_000, 'User-rate limit exceeded.  Retry after 2026-01-01T01:00:00.000Z'],
])('a retry delay of %p ms is read from the error %j', (ms, error) => {
  expect(read(error).retryAfterMs).toBe(ms);
});

test.each<[message: string, error: unknown]>([
  ['Too many requests (Slow down.)', { message: 'Too many requests', description: 'Slow down.' }],
  ['socket hang up', { message: 'socket hang up', cause: { message: 'socket hang up' } }],
  ['Try later (slow down)', { message: 'Try later', error: '{"message": "slow down"}' }],
  ['the execution failed', undefined],
  ['the execution failed', null],
  ['the execution failed', 7],
  ['the execution failed', {}],
])('the message "%s" is derived from the error %j', (message, error) => {
  expect(read(error).message).toBe(message);
});

test("multiple errors of an execution are merged, starting with the first error's message", () => {
  const first = { message: 'The page cannot be read', httpCode: undefined };
  expect(read(first, undefined, { message: 'gone', httpCode: '410', name: 'E' })).toMatchObject({
    name: 'E',
    message: 'The page cannot be read (gone)',
    httpStatus: 410,
  });
});

test('long messages and stacks are truncated, and a circular cause is tolerated', () => {
  const { message, stack } = read({ message: 'm'.repeat(10_000), stack: 's'.repeat(10_000) });
  expect([message.length, stack?.length]).toEqual([2000, 4000]);
  const circular: Record<string, unknown> = { message: 'round', httpCode: '500' };
  circular.cause = circular;
  expect(read(circular)).toMatchObject({ message: 'round', httpStatus: 500 });
});

test('a stored error includes no node parameters, request headers or bodies', () => {
  const node = { name: 'HTTP Request', parameters: { key: 'sk-secret' } } as unknown as INode;
  const cause = sdkError(429, 'rate_limit_exceeded', 'slow', new Headers({ 'retry-after': '2' }));
  const error = new NodeApiError(node, cause as never);
  Object.assign(error.context, { request: { headers: { authorization: 'sk-secret' } } });
  const { stack, ...kept } = read(error);
  expect(stack).toBeDefined();
  expect(kept).toEqual({
    name: 'NodeApiError',
    message: expect.any(String),
    code: 'rate_limit_exceeded',
    condition: 'rate_limited',
    httpStatus: 429,
    node: 'HTTP Request',
    refusal: 'rate_limited',
    retryAfterMs: 2000,
  });
  expect(JSON.stringify(kept)).not.toContain('sk-secret');
});

test.each(REFUSALS.map((each) => [each.name, each] as const))(
  'the rejection reason and any retry delay are read from the provider error "%s"',
  (_name, refusal) => {
    const { status, means, ofModel = means, waitMs } = refusal;
    const { body, headers } = answerOf(refusal, NOW);
    const cause = { status, headers, error: body };
    expect(read({ message: 'x', cause })).toMatchObject({ refusal: means, retryAfterMs: waitMs });
    if (!refusal.model && !refusal.ofModel) return;
    const node = { type: '@n8n/n8n-nodes-langchain.lmChatOpenAi' };
    expect(read({ message: 'x', node, cause }).refusal).toBe(ofModel);
  },
);

test('a rate limit rejection is recognised from its error message alone', () => {
  const body = { error: { errors: [{ reason: 'userRateLimitExceeded' }], message: 'No' } };
  const messages = [`403 - ${JSON.stringify(JSON.stringify(body))}`];
  expect(read({ message: 'x', httpCode: '403', messages }).refusal).toBe('rate_limited');
  expect(read('OpenAI: Rate limit reached').refusal).toBe('rate_limited');
  expect(read('The table of rate limits is missing').refusal).toBeUndefined();
});

test.each<[string, number, (length: number) => object]>([
  [
    'a long list of causes',
    30_000,
    (length) => ({
      errors: [...Array.from({ length }, () => ({})), ...Array<object>(10 * length).fill({})],
    }),
  ],
  [
    'a description that is almost a part of its long message',
    200_000,
    (length) => ({
      message: 'a'.repeat(length),
      description: `${'a'.repeat(length / 4)}b${'a'.repeat(length / 4)}`,
    }),
  ],
  [
    'a message that repeats the start of a known message',
    200_000,
    (length) => ({ message: 'rate limit "'.repeat(length / 12) }),
  ],
])('an error with %s is read in linear time', (_name, length, errorOf) => {
  expectLinearTime(length, (size) => {
    const error = errorOf(size);
    return () => read(error);
  });
});

test.each<[failure: object, read: object]>([
  [
    { cause: 'rate-limited', retryAfterMs: 9000 },
    { condition: 'rate_limited', retryAfterMs: 9000 },
  ],
  [
    { cause: 'quota-exhausted', resetsAtEpochMs: NOW + 2 * HOUR_MS },
    { condition: 'rate_limited', dailyQuota: { resetsAt: NOW + 2 * HOUR_MS } },
  ],
  [{ cause: 'quota-exhausted' }, { dailyQuota: { resetsAt: undefined }, retryAfterMs: undefined }],
  [{ cause: 'temporarily-unavailable' }, { condition: 'unavailable' }],
  [{ cause: 'credential-invalid' }, { condition: 'unauthorized' }],
  [{ cause: 'configuration-invalid' }, { condition: 'ordinary', httpStatus: 400 }],
])('the failure %j that a node declares outweighs its status', (failure, expected) => {
  const { dailyQuota, ...error } = read({ message: 'x', httpCode: '400', failure });
  expect({ ...error, dailyQuota: dailyQuota && { resetsAt: dailyQuota.resetsAt } }).toMatchObject(
    expected,
  );
});

test.each<[string, object, object | undefined]>([
  [
    "Gemini's renews at midnight in California, although it asks for a short wait",
    {
      details: [
        { violations: [{ quotaId: 'GenerateRequestsPerDayPerProjectPerModel' }] },
        { retryDelay: '30s' },
      ],
    },
    { resetsAt: Date.parse('2026-01-01T08:00:00Z') },
  ],
  [
    "Gemini's renews after a long wait that it asks for",
    {
      details: [
        { violations: [{ quotaId: 'GenerateRequestsPerDayPerProjectPerModel' }] },
        { retryDelay: '7200s' },
      ],
    },
    { resetsAt: NOW + 2 * HOUR_MS },
  ],
  [
    'one with a long wait renews then',
    { message: 'Limit on tokens per day (TPD). Please try again in 2h' },
    { resetsAt: NOW + 2 * HOUR_MS },
  ],
  [
    'one with a short wait is a plain rate limit',
    { message: 'Limit on tokens per day (TPD). Please try again in 20s' },
    undefined,
  ],
])('among daily quotas, %s', (_title, body, dailyQuota) => {
  expect(read({ status: 429, error: body })).toMatchObject({ refusal: 'rate_limited', dailyQuota });
});

test.each<[message: string, isModel: boolean, dailyQuota: object | undefined]>([
  ['You have exceeded your daily quota.', true, { resetsAt: Date.parse('2026-01-01T08:00:00Z') }],
  ['You have exceeded your daily quota.', false, undefined],
  ['Too many tokens in this minute', true, undefined],
])(
  'the code `quota_exceeded` with "%s" (from an LLM API: %s) has the daily quota %j',
  (message, isModel, dailyQuota) => {
    const response = { status: 429, error: { code: 'quota_exceeded', message } };
    const error = readRunError(response, [], { now: NOW, isModel });
    expect(error).toMatchObject({ refusal: 'rate_limited', dailyQuota });
  },
);

// prettier-ignore
test.each([
  ['Max client connections reached', 'unavailable'],
  ['(EMAXCONN) max client connections reached, limit: 200', 'unavailable'],
  ['MaxClientsInSessionMode: max clients reached - in Session mode max clients are limited to pool_size', 'unavailable'],
  ['(EMAXCONNSESSION) max clients reached in session mode', 'unavailable'],
  ['(ECHECKOUTTIMEOUT) unable to check out connection from the pool after 15000ms in Session mode', 'unavailable'],
  ['Tenant or user not found', 'ordinary'],
  ['cache lookup failed for type "max clients reached"', 'ordinary'],
])('the PostgreSQL error XX000 "%s" is %s, with and without its code', (message, condition) => {
  const errors = [{ message, code: 'XX000', severity: 'FATAL' }, { message }];
  expect(errors.map((error) => read(error).condition)).toEqual([condition, condition]);
});

test('the `code` of an exception is no HTTP status', () => {
  const error = read(Object.assign(new Error('No such file or directory'), { code: 550 }));
  expect(error).toMatchObject({ httpStatus: undefined, condition: 'ordinary' });
});

test.each<[parameters: object, credential: string | undefined]>([
  [{}, 'Old'],
  [{ authentication: 'genericCredentialType', genericAuthType: 'httpHeaderAuth' }, 'Key'],
  [{ authentication: 'none' }, undefined],
])('HTTP 401 in a node with the parameters %j names the credential %s', (parameters, name) => {
  const credentials = { httpBasicAuth: { name: 'Old' }, httpHeaderAuth: { name: 'Key' } };
  expect(read({ httpCode: '401', node: { parameters, credentials } }).credential).toBe(name);
  expect(read({ httpCode: '500', node: { parameters, credentials } }).credential).toBeUndefined();
});

test("a response that echoes the task's record does not take its fields for codes", () => {
  const record = { code: 'rate_limit_exceeded', retry_after: 3600 };
  const cause = { status: 403, error: { message: 'Not allowed', data: record } };
  expect(readRunError({ cause }, [], { data: () => new TaskData([record]) })).toMatchObject({
    condition: 'ordinary',
    retryAfterMs: undefined,
  });
});

describe("a message of the workflow's author", () => {
  let released: { readRunError: typeof readRunError } & typeof failures;
  beforeAll(async () => {
    const dist = join(await unpackRelease('1.3.0'), 'dist');
    const load = createRequire(join(dist, 'index.js'));
    released = { ...load('./nodes/executions/runError'), ...load('./src/domain/failures') };
  });

  function outcomeOf(rules: typeof failures, error: RunError) {
    const errorClass = rules.classifyError(error, NON_RETRYABLE_STATUSES);
    const obstacle = rules.obstacleOf({ kind: 'ended', end: { kind: 'failed', error } });
    return [errorClass, errorClass === 'retryable' && obstacle, error.httpStatus];
  }

  test('is classified as in release 1.3.0', async () => {
    const status = fc.constantFrom(undefined, '400', '401', '403', '408', '423', '429', '503');
    await fc.assert(
      fc.property(misleadingText, status, (message, httpCode) => {
        const [before, now] = [
          released.readRunError({ message, httpCode }),
          readRunError({ message, httpCode }, [], { isAuthored: true }),
        ];
        expect(outcomeOf(failures, now)).toEqual(outcomeOf(released, before));
      }),
      { numRuns: 3000 },
    );
  });
});
