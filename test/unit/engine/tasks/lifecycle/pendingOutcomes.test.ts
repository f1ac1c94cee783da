import { decode } from '../../../../../src/base/messages/decode';
import {
  parseWaitingTask,
  serializeWaitingTask,
} from '../../../../../src/engine/tasks/lifecycle/pendingOutcomes';

test('a task stored at a Wait node is restored with its message body unchanged, byte for byte', () => {
  const body = Buffer.from('{ "task_id": "ä", "intent":"x",\n"data": {"n": 1e2}, "more": [null] }');
  const delivery = {
    body,
    properties: { messageId: 'm1', priority: 3, expiration: '60000' },
    headers: { theirs: { nested: [1, 'two'] } },
    exchange: 'tasks',
    routingKey: 'x',
    redelivered: false,
    tag: { epoch: 7, number: 12 },
  };
  const decoded = decode(delivery, undefined, 100, 1_000_000);
  if (decoded.kind !== 'decoded') throw new Error(decoded.message);
  const restored = parseWaitingTask(serializeWaitingTask(decoded.task), 200);
  expect(restored.delivery.body.equals(body)).toBe(true);
  // Epoch -1 marks a restored task, which has no RabbitMQ delivery left to acknowledge.
  expect(restored.delivery.tag.epoch).toBe(-1);
  expect(restored).toEqual({
    ...decoded.task,
    reference: { task_id: 'ä', intent: 'x' },
    arrivedAt: 200,
    delivery: { ...decoded.task.delivery, tag: restored.delivery.tag },
  });
});
