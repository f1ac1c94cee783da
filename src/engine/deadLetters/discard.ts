import type { z } from 'zod/v4';

import { readSettings } from '../../base/core/validation';
import type { Delivery } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import { abandonReplay } from '../groups/reopen';
import { DeadLetterCounts, type Groups, matcher, selectionSchema } from './browse';
import { deadChildOf, trusted } from './deadChild';
import {
  type DeadLetter,
  type DeadLetterQueue,
  type DeadLetterSummary,
  readDeadLetter,
  readWholeDeadLetter,
} from './deadLetter';
import { type ActControl, scanDeadLetters } from './scan';
import { type LeftAlone, SourceFilter } from './sources';

export type DiscardOptions = z.input<typeof selectionSchema>;

export interface DiscardControl extends ActControl<Omit<Discarded, 'groups'>> {
  /** Called after the last `onDiscard`, before anything is removed. Throwing here aborts the discard. */
  beforeRemoval?(): void;
}

export interface Discarded extends LeftAlone {
  readonly looked_at: number;
  readonly matched: number;
  /** Number of dead letters removed; 0 for a dry run. */
  readonly discarded: number;
  /** Breakdown of the dead letters that were discarded, or would be in a dry run. */
  readonly groups: Groups;
}

/**
 * Removes dead letters permanently. Each is first passed in full to `onDiscard`, which is the last chance to save it.
 * All are acked together at the end, so a discard that fails or is aborted removes nothing.
 *
 * @param onDiscard also receives the raw message, for a backup. Not called for a dry run; throwing aborts the discard
 * @throws ValidationError for an invalid filter
 * @throws AgentSwarmError when the queue does not exist or RabbitMQ is unavailable, or when a child's dead letter is
 *   selected and Redis is unavailable
 */
export async function discardMessages(
  queue: DeadLetterQueue,
  options: DiscardOptions,
  onDiscard: (deadLetter: DeadLetter, message: Delivery) => void | Promise<void>,
  { signal, onProgress, beforeRemoval }: DiscardControl = {},
): Promise<Discarded> {
  const { filter, limit = Infinity, dryRun } = readSettings(selectionSchema, options);
  const matches = matcher(filter);
  const sources = new SourceFilter(queue);
  const counts = new DeadLetterCounts();
  const acks: (() => void)[] = [];
  const progress = { looked_at: 0, matched: 0, discarded: 0 };
  await scanDeadLetters(queue, {
    signal,
    async onDeadLetter(delivery, ack) {
      progress.looked_at += 1;
      onProgress?.(progress);
      const summary = readDeadLetter(delivery);
      if (!matches(summary) || !sources.admits(summary)) return true;
      progress.matched += 1;
      counts.add(summary);
      if (!dryRun) {
        await onDiscard(readWholeDeadLetter(delivery, summary), delivery);
        await endReopenedChild(queue, delivery, summary);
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
  return { ...progress, ...sources.report, groups: counts.groups };
}

/** An interrupted replay may have reopened a child. Without its dead letter, nothing else would end it. */
async function endReopenedChild(
  { withRedis }: DeadLetterQueue,
  given: Delivery,
  summary: DeadLetterSummary,
): Promise<void> {
  const mayBeChild = HEADER.child in given.headers || HEADER.givenUp in given.headers;
  if (!withRedis || !mayBeChild) return;
  const dead = deadChildOf(await trusted(withRedis, given), summary);
  if (dead) await withRedis((redis) => abandonReplay(redis, dead));
}
