import { decode } from '../../../../src/base/messages/decode';
import type { Delivery, Headers } from '../../../../src/base/domain/message';
import { fingerprint } from '../../../../src/base/domain/taskBody';
import type { Task } from '../../../../src/base/domain/task';
import { requeuedMessage } from '../../../../src/base/messages/encode';

const NOW = Date.parse('2026-01-01T00:00:00Z');

const delivery = (expiration: string | undefined, headers: Headers = {}, body = {}): Delivery => ({
  body: Buffer.from(JSON.stringify({ task_id: 'a', intent: 'x', ...body })),
  properties: { messageId: 'm1', expiration },
  headers,
  exchange: '',
  routingKey: 'work',
  redelivered: false,
  tag: { epoch: 1, number: 1 },
});

function taskOf(given: Delivery, now = NOW): Task {
  const decoded = decode(given, undefined, now);
  if (decoded.kind !== 'decoded') throw new Error(decoded.message);
  return decoded.task;
}

describe('the AMQP expiration of a delivered message', () => {
  test('sets a deadline for retries but not for the first attempt, even if the message is requeued', () => {
    const { headers } = requeuedMessage(taskOf(delivery('0')), 'work', 'all headers');
    const moved = taskOf(delivery(undefined, headers), NOW + 5000);
    expect(moved).toMatchObject({ deadline: undefined, retryDeadline: NOW });
  });

  test('does not change the deadline of its task', () => {
    const deadline = new Date(NOW + 1000).toISOString();
    expect(taskOf(delivery('0', {}, { deadline })).deadline).toBe(NOW + 1000);
  });
});

describe('loosely formatted values from external publishers', () => {
  const read = (body: object) => taskOf(delivery(undefined, {}, body));

  test.each([
    ['acme ', 'acme'],
    ['\u200bAcme\u00a0Inc\r\n', 'Acme Inc'],
    [' ', undefined],
  ])(
    'the tenant %j is normalised to %j, while the fingerprint uses the original value',
    (sent, tenant) => {
      const task = read({ intent: ' x', tenant: sent });
      expect([task.reference.intent, task.reference.tenant]).toEqual(['x', tenant]);
      expect(task.fingerprint).toBe(fingerprint({ intent: ' x', tenant: sent }));
    },
  );

  test.each(['1896091200', ' 2030-01-31 12:00 ', 'Thu, 31 Jan 2030 12:00:00 GMT'])(
    'the deadline %j is parsed',
    (deadline) => {
      expect(read({ deadline }).deadline).toBe(Date.UTC(2030, 0, 31, 12));
    },
  );

  test('an ambiguous deadline is rejected, and the token counts in an estimate may be strings', () => {
    expect(() => read({ deadline: '01/02/2030 12:00' })).toThrow('deadline is not a time');
    const { estimate } = read({ estimate: { input_tokens: '2,000', note: '1' } }).reference;
    expect(estimate).toEqual({ input_tokens: 2000, note: '1' });
  });
});
