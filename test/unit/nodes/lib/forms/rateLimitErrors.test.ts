import { NodeOperationError } from 'n8n-workflow';

import { readRunError } from '../../../../../nodes/lib/executions/runError';
import { refusalError, type RefusedCall } from '../../../../../nodes/lib/forms/rateLimitErrors';
import { classifyError, rateLimitSchema } from '../../../../../src';
import { NON_RETRYABLE_STATUSES } from '../../../../../src/base/domain/settings';
import { node } from '../../../../support/engine/rateLimitCallback';

const limits = rateLimitSchema.parse({ minute: { requests: 60 }, tenantShare: 0.25 });
const wait = (
  constraint: 'requests_minute' | 'tenant_share' | 'line' | 'adaptive',
): RefusedCall => ({
  kind: 'timed_out',
  last: { kind: 'wait', constraint, ms: 11_200, askAgainMs: 50 },
  waitedMs: 60_000,
});
const BLOCKED: RefusedCall = {
  kind: 'timed_out',
  last: { kind: 'blocked', ms: 95_000 },
  waitedMs: 3,
};
const PAUSED: RefusedCall = { kind: 'timed_out', last: { kind: 'paused' }, waitedMs: 0 };
const OVERSIZED: RefusedCall = {
  kind: 'oversized',
  constraint: 'total_minute',
  limit: 1000,
  asked: 1400,
};
const errorOf = (refusal: RefusedCall) => refusalError(node, 'b', refusal, limits, true);

const FULL = 'Rate limit "b" could not admit this request within 60 s';
const AGAIN = '(HTTP 429, try again in 12 s)';

test.each<[message: string, refusal: RefusedCall]>([
  [`${FULL}: Requests per Minute is 60 ${AGAIN}`, wait('requests_minute')],
  [`${FULL}: Max Share per Tenant (Percent) is 25 ${AGAIN}`, wait('tenant_share')],
  [`${FULL}: earlier requests are still waiting ${AGAIN}`, wait('line')],
  [`${FULL}: Adaptive Concurrency ${AGAIN}`, wait('adaptive')],
  [
    'Rate limit "b" is blocked, because the provider returned 429 (HTTP 429, try again in 95 s)',
    BLOCKED,
  ],
  ['Rate limit "b" is paused by a person (HTTP 429, try again in 60 s)', PAUSED],
  [
    'This request exceeds the total capacity of rate limit "b": Tokens per Minute is 1000, and it needs 1400 (HTTP 413)',
    OVERSIZED,
  ],
  [
    'Add Initial Limits to this node, or choose another rate limit: "b" does not exist',
    { kind: 'unknown' },
  ],
])(
  'when the rate limiter rejects a request, the error message explains why: %s',
  (message, refusal) => {
    expect(errorOf(refusal).message).toBe(message);
    expect(errorOf(refusal).description).toMatch(/\.$/);
  },
);

/** The shapes in which a model's error may reach the trigger. */
test.each<[string, (error: NodeOperationError) => unknown]>([
  ['unchanged', (error) => error],
  ['wrapped by an agent', (error) => new NodeOperationError(node, error)],
  ['wrapped as a plain error', (error) => new Error('Agent failed', { cause: error })],
  [
    'serialised, as in queue mode',
    ({ name, message, description }) => ({ name, message, description }),
  ],
  ['serialised with another description', ({ message }) => ({ message, description: 'Original' })],
  ['as the message from an error output', ({ message }) => message],
])('the trigger recognises a rate limit error that arrives %s', (_form, carried) => {
  const classOf = (refusal: RefusedCall) =>
    classifyError(readRunError(carried(errorOf(refusal))), NON_RETRYABLE_STATUSES);
  expect(readRunError(carried(errorOf(BLOCKED)))).toMatchObject({
    httpStatus: 429,
    retryAfterMs: 95_000,
  });
  expect(classOf(BLOCKED)).toBe('rate_limited');
  expect(classOf(OVERSIZED)).toBe('non_retryable');
  expect(classOf({ kind: 'unknown' })).toBe('retryable');
});
