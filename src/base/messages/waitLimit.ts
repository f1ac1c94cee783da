import { randomUUID } from 'node:crypto';

/*
 * A wait-limit message is the timeout for a task that has paused at a Wait node. The message sits in the delay queues
 * until the maximum wait has passed.
 *
 * Its ID has a special prefix, so that it is never mistaken for a new task. A sender that imitates the prefix only gets
 * its own message dead-lettered.
 *
 * Marking the message with a signed header instead would be unreliable. Signed headers are stripped if Redis loses the
 * signing key.
 */

const PREFIX = 'swarm-wait-limit-';

export const newWaitLimitId = (): string => `${PREFIX}${randomUUID()}`;

export const isWaitLimitId = (messageId: string): boolean => messageId.startsWith(PREFIX);
