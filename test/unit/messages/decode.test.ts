import { decode } from '../../../src/messages/decode';
import type { Delivery, Headers } from '../../../src/domain/message';
import type { Task } from '../../../src/domain/task';
import { requeuedMessage } from '../../../src/messages/encode';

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

describe('the expiration of a message that was delivered', () => {
  test('does not limit its first attempt after a requeue either', () => {
    const { headers } = requeuedMessage(taskOf(delivery('0')), 'work', 'all headers');
    const moved = taskOf(delivery(undefined, headers), NOW + 5000);
    expect(moved).toMatchObject({ deadline: undefined, retryDeadline: NOW });
  });

  test('does not change the deadline of its task', () => {
    const deadline = new Date(NOW + 1000).toISOString();
    expect(taskOf(delivery('0', {}, { deadline })).deadline).toBe(NOW + 1000);
  });
});
