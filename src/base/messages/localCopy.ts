import type { Delivery } from '../domain/message';
import type { RetryMessage, Task } from '../domain/task';
import { retryMessage } from './encode';
import { withRelease } from './release';

/*
 * A local copy lets a trigger run a retry without waiting for its message, which may be behind the whole queue. The copy
 * exists only in the trigger's process. The message in RabbitMQ stays responsible for the task, so the copy is never
 * acked or requeued, and can be dropped at any point.
 */

/** Marks the delivery tag of a local copy. No RabbitMQ channel has this epoch. */
const LOCAL_EPOCH = -2;

export const isLocalCopy = ({ tag }: Delivery): boolean => tag.epoch === LOCAL_EPOCH;

/** @param earlyMs the remaining delay of the retry's message */
export function localCopyOf(
  task: Task,
  retry: RetryMessage,
  queue: string,
  earlyMs: number,
): Delivery {
  const released = withRelease(task, retry.id, { cause: 'retrial', earlyMs });
  const { body, headers, properties, messageId } = retryMessage(
    released,
    retry,
    queue,
    'all headers',
  );
  return {
    body,
    headers,
    properties: { ...properties, messageId },
    exchange: '',
    routingKey: queue,
    redelivered: false,
    tag: { epoch: LOCAL_EPOCH, number: 0 },
  };
}
