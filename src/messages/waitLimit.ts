import { randomUUID } from 'node:crypto';

/*
 * A task at a Wait node leaves a wait-limit message in the delay queues, which returns at the wait limit. That message
 * must never start a task, so it is recognised by its message ID. A signed header would not do: it is removed when Redis
 * has lost the signing key, and earlier versions copy it into retries and replays. A sender who imitates the ID only gets
 * its own message dead-lettered.
 */

const PREFIX = 'swarm-wait-limit-';

export const newWaitLimitId = (): string => `${PREFIX}${randomUUID()}`;

export const isWaitLimitId = (messageId: string): boolean => messageId.startsWith(PREFIX);
