import { closeWithTimeout } from '../core/timers';
import { type Model, openChannel } from './connection';

/* AMQP cannot query permissions, so these functions test them with operations that have no side effects. */

const FORBIDDEN = 403;
const NOT_FOUND = 404;
const LOCKED = 405;
const INVALID_ARGUMENT = 406;

const codeOf = (error: unknown): number => (error as { code?: number }).code ?? 0;

/**
 * Returns whether a queue exists and the user may read it. Probes by requesting a consumer with an invalid priority:
 * RabbitMQ validates the priority only after the queue and the permission, so its error gives the answer. A passive
 * declaration would not test read permission, and `basic.get` would disturb the message order.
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

/**
 * Returns whether the user may publish to the default exchange. Probes by publishing a message with an empty routing
 * key, which no queue receives.
 */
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
