import { ValidationError } from '../../../../src/base/core/errors';
import { taskBodySchema } from '../../../../src/base/domain/taskBody';
import { readRequest, type DispatchRequest } from '../../../../src/engine/dispatch/request';

const good: DispatchRequest = { to: { kind: 'queue', queue: 'work' }, intent: 'extract' };

const fieldOf = (bad: Record<string, unknown>): string => {
  try {
    readRequest({ ...good, ...bad });
  } catch (error) {
    if (error instanceof ValidationError && error.hint !== '') return error.message;
    throw error;
  }
  throw new Error('The request was accepted');
};

describe('a request to dispatch a task', () => {
  it('needs only a destination and an intent, and gets a new task ID', () => {
    const first = readRequest(good);
    const second = readRequest(good);
    expect(first).toMatchObject({ exchange: '', routingKey: 'work' });
    expect(first.reference.task_id).not.toBe(second.reference.task_id);
  });

  it('uses its intent as the default routing key for an exchange', () => {
    const to = { kind: 'exchange', exchange: 'events' } as const;
    expect(readRequest({ ...good, to })).toMatchObject({
      exchange: 'events',
      routingKey: 'extract',
    });
    expect(readRequest({ ...good, to, routingKey: 'a.b' }).routingKey).toBe('a.b');
    expect(readRequest({ ...good, to, routingKey: '' }).routingKey).toBe('');
  });

  it.each<[string, Record<string, unknown>]>([
    ['Destination is neither a queue nor an exchange', { to: { kind: 'topic' } }],
    ['Destination is neither a queue nor an exchange', { to: undefined }],
    ['Queue is empty', { to: { kind: 'queue', queue: '' } }],
    ['Exchange is empty', { to: { kind: 'exchange', exchange: '' } }],
    ['Queue is longer than 255 bytes', { to: { kind: 'queue', queue: 'ä'.repeat(128) } }],
    ['Intent is empty', { intent: undefined }],
    ['Intent is empty', { intent: '' }],
    ['Intent is not a string', { intent: 5 }],
    ['Intent is longer than 255 bytes', { intent: '€'.repeat(86) }],
    ['Task ID is longer than 512 characters', { taskId: 'x'.repeat(513) }],
    ['Ref is longer than 2048 characters', { ref: 'x'.repeat(2049) }],
    ['Tenant is empty', { tenant: '' }],
    ['Group ID is longer than 255 bytes', { groupId: 'x'.repeat(256) }],
    ['Deadline is not an ISO 8601 timestamp with a time zone', { deadline: '2030-01-31T12:00:00' }],
    ['Deadline is not an ISO 8601 timestamp with a time zone', { deadline: 'tomorrow' }],
    [
      'Not Before is not an ISO 8601 timestamp with a time zone',
      { notBefore: '2030-01-31T12:00:00' },
    ],
    ['Not Before is not an ISO 8601 timestamp with a time zone', { notBefore: '5' }],
    ['Not Before is more than 9 days from now', { notBefore: '2999-01-31T12:00:00Z' }],
    ['Estimate is not a JSON object', { estimate: 5 }],
    ['Estimate has an unknown field "tokens"', { estimate: { tokens: 5 } }],
    ['Estimate contains "requests", which is not a whole number', { estimate: { requests: 1.5 } }],
    ['Estimate contains "input_tokens", which is below 0', { estimate: { input_tokens: -1 } }],
    ['Data is not a JSON object', { data: [1] }],
    ['Data is not a JSON object', { data: new Date() }],
    ['Deduplicate By is not a valid choice', { deduplicateBy: 'day' }],
    ['Custom Key is longer than 512 characters', { customKey: 'x'.repeat(513) }],
    ['Custom Key is longer than 512 characters', { customKey: '😀'.repeat(257) }],
    ['Routing Key is longer than 255 bytes', { routingKey: 'x'.repeat(256) }],
    ['Priority is above 255', { priority: 256 }],
    ['Priority is below 0', { priority: -1 }],
    ['Priority is not a whole number', { priority: '5' }],
    ['Traceparent is not a W3C traceparent', { traceparent: '00-x' }],
    ['Headers is not a JSON object', { headers: 'a=b' }],
  ])('is rejected when invalid, with the error "%s"', (message, bad) => {
    expect(fieldOf(bad)).toBe(message);
  });

  it('produces a valid message even when every field has its maximum length', () => {
    const { reference } = readRequest({
      ...good,
      taskId: 'x'.repeat(512),
      intent: '€'.repeat(85),
      ref: 'x'.repeat(2048),
      tenant: 'x'.repeat(255),
      groupId: 'x'.repeat(255),
      deadline: '2030-01-31T12:00:00+02:00',
      estimate: { requests: 1, input_tokens: 0, output_tokens: 5 },
      data: { deep: [{ a: null }] },
    });
    const wire: unknown = JSON.parse(JSON.stringify(reference));
    expect(taskBodySchema.parse(wire)).toEqual(wire);
  });
});

describe('custom message headers', () => {
  it('may be strings, numbers and booleans', () => {
    const headers = { kind: 'invoice', pages: 3, share: 0.5, urgent: true, traceparent: 'x' };
    expect(readRequest({ ...good, headers }).headers).toEqual(headers);
  });

  it.each<[string, unknown]>([
    ['contains "a", which is null; a header must be a string, number or boolean', { a: null }],
    [
      'contains "a", which is an object; a header must be a string, number or boolean',
      { a: { b: 1 } },
    ],
    ['contains "a", which is a list; a header must be a string, number or boolean', { a: [1] }],
    ['contains "a", which is NaN; a header must be a string, number or boolean', { a: NaN }],
    [
      'contains "a", which is of type undefined; a header must be a string, number or boolean',
      { a: undefined },
    ],
    ['contains "", which has no name', { '': 'x' }],
    ['contains "x-swarm-attempt", which is reserved', { 'x-swarm-attempt': 1 }],
    ['contains "X-Death", which is reserved', { 'X-Death': 'x' }],
    ['contains "x-first-death-queue", which is reserved', { 'x-first-death-queue': 'x' }],
    ['contains "x-idempotency-key", which is set by Deduplicate By', { 'x-idempotency-key': 'x' }],
    ['contains "X-Send-Order", which is set by Dispatch', { 'X-Send-Order': 1 }],
    ['contains "CC", which is reserved by RabbitMQ', { CC: 'other' }],
    ['contains "BCC", which is reserved by RabbitMQ', { BCC: 'other' }],
    ['is 17001 bytes, which exceeds the limit of 16384', { a: 'x'.repeat(17_000) }],
  ])('are rejected when invalid, with the error "Headers %s"', (message, headers) => {
    expect(fieldOf({ headers })).toBe(`Headers ${message}`);
  });
});
