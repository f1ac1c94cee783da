import type { z } from 'zod/v4';

import { readSettings } from '../core/validation';
import type { Delivery } from '../domain/message';
import { DeadLetterCounts, type Groups, matcher, selectionSchema } from './browse';
import {
  type DeadLetter,
  type DeadLetterQueue,
  readDeadLetter,
  readWholeDeadLetter,
} from './deadLetter';
import { type ActControl, scanDeadLetters } from './scan';

export type DiscardOptions = z.input<typeof selectionSchema>;

interface DiscardControl extends ActControl<Omit<Discarded, 'groups'>> {
  /** Called after the last `onDiscard`, before anything is removed. An error thrown here ends the discard. */
  beforeRemoval?(): void;
}

export interface Discarded {
  readonly looked_at: number;
  readonly matched: number;
  /** 0 for a dry run. */
  readonly discarded: number;
  /** Counts of what was discarded, or would be. */
  readonly groups: Groups;
}

/**
 * Removes dead letters permanently. Passes each with all of its content to `onDiscard` first, which is the last chance
 * to save it. Removes them together at the end, so that a discard that fails or is stopped removes none.
 *
 * @param onDiscard not called for a dry run; an error thrown here ends the discard
 * @throws ValidationError for an invalid filter
 * @throws AgentSwarmError when the queue does not exist or RabbitMQ is unavailable
 */
export async function discard(
  queue: DeadLetterQueue,
  options: DiscardOptions,
  onDiscard: (deadLetter: DeadLetter) => void | Promise<void>,
  { signal, onProgress }: ActControl<Omit<Discarded, 'groups'>> = {},
): Promise<Discarded> {
  return await discardMessages(queue, options, (one) => onDiscard(one), { signal, onProgress });
}

/** Like `discard`, for callers that keep a copy of the message itself. */
export async function discardMessages(
  queue: DeadLetterQueue,
  options: DiscardOptions,
  onDiscard: (deadLetter: DeadLetter, message: Delivery) => void | Promise<void>,
  { signal, onProgress, beforeRemoval }: DiscardControl = {},
): Promise<Discarded> {
  const { filter, limit = Infinity, dryRun } = readSettings(selectionSchema, options);
  const matches = matcher(filter);
  const counts = new DeadLetterCounts();
  const acks: (() => void)[] = [];
  const progress = { looked_at: 0, matched: 0, discarded: 0 };
  await scanDeadLetters(queue, {
    signal,
    async onDeadLetter(delivery, ack) {
      progress.looked_at += 1;
      onProgress?.(progress);
      const summary = readDeadLetter(delivery);
      if (!matches(summary)) return true;
      progress.matched += 1;
      counts.add(summary);
      if (!dryRun) {
        await onDiscard(readWholeDeadLetter(delivery, summary), delivery);
        acks.push(ack);
      }
      return progress.matched < limit;
    },
    last() {
      if (acks.length > 0) beforeRemoval?.();
      for (const ack of acks) ack();
      progress.discarded = acks.length;
    },
  });
  return { ...progress, groups: counts.groups };
}
