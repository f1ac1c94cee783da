import { closeWithTimeout } from '../core/retryWhileUnavailable';
import { type Model, openChannel } from './connection';

/* AMQP has no question about permissions, so these functions try an operation that has no effect. */

const FORBIDDEN = 403;
const NOT_FOUND = 404;
const LOCKED = 405;
const INVALID_ARGUMENT = 406;

const codeOf = (error: unknown): number => (error as { code?: number }).code ?? 0;

/**
 * Whether a queue exists and the user may read it. A passive declaration needs no read permission, and `basic.get` would
 * take a message out of its turn. So this asks for a consumer with an invalid priority, which RabbitMQ refuses only after
 * it has checked both.
 */
export async function canRead(model: Model, queue: string): Promise<boolean> {
  const channel = await openChannel(model);
  try {
    await channel.prefetch(1);
    await channel.consume(queue, () => undefined, { arguments: { 'x-priority': 'none' } });
    await closeWithTimeout(channel.close());
    return true;
  } catch (error) {
    if (codeOf(error) === INVALID_ARGUMENT) return true;
    if ([FORBIDDEN, NOT_FOUND, LOCKED].includes(codeOf(error))) return false;
    throw error;
  }
}

/** Whether the user may write to the default exchange. The message reaches no queue, because none has an empty name. */
export async function canPublishToQueues(model: Model): Promise<boolean> {
  const channel = await model.createConfirmChannel();
  let refusal: unknown;
  channel.on('error', (error) => (refusal = error));
  try {
    channel.publish('', '', Buffer.alloc(0), { mandatory: true });
    await channel.waitForConfirms();
    await closeWithTimeout(channel.close());
    return true;
  } catch (error) {
    if (codeOf(refusal) === FORBIDDEN) return false;
    throw error;
  }
}
