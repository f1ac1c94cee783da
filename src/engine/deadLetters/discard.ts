import type { z } from 'zod/v4';

import { chunksOf } from '../../base/core/chunks';
import { readSettings } from '../../base/core/validation';
import type { Delivery } from '../../base/domain/message';
import { HEADER, MAX_BODY_BYTES } from '../../base/domain/names';
import { messageSchema } from '../../base/domain/settings';
import { NEEDS_FILES } from '../../base/domain/taskBody';
import { decode } from '../../base/messages/decode';
import { abandonReplay } from '../groups/reopen';
import { releaseFiles } from '../payloads/filePayloads';
import { ownFileClaims } from '../payloads/taskPayloads';
import { ExecutionStops, type StopState, type WithStop } from '../tasks/cancel/stopRequests';
import { DeadLetterCounts, type Groups, matcher, selectionSchema } from './browse';
import { decideOnJournal } from '../tasks/steps/storage';
import { deadChildOf, trusted } from './deadChild';
import {
  type DeadLetter,
  type DeadLetterQueue,
  type DeadLetterSummary,
  readDeadLetter,
  readWholeDeadLetter,
} from './deadLetter';
import {
  type DeadExecutions,
  deadExecutionsOf,
  namesExecutions,
  stopOpenExecutions,
} from './openExecutions';
import { type ActControl, scanDeadLetters } from './scan';
import { knownQueues, type LeftAlone, SourceFilter } from './sources';

export type DiscardOptions = z.input<typeof selectionSchema>;

export interface DiscardControl extends ActControl<Omit<Discarded, 'groups'>> {
  /** Called after the last `onDiscard`, before anything is removed. Throwing here aborts the discard. */
  beforeRemoval?(): void;
  /** The execution that issues the discard, and its callers. They are not stopped. */
  readonly spared?: readonly string[];
}

export interface Discarded extends LeftAlone {
  readonly looked_at: number;
  readonly matched: number;
  /** Number of dead letters removed; 0 for a dry run. */
  readonly discarded: number;
  /** Breakdown of the dead letters that were discarded, or would be in a dry run. */
  readonly groups: Groups;
}

interface Selected {
  readonly delivery: Delivery;
  readonly executions: DeadExecutions | undefined;
  ack(): void;
}

const ANY_SIZE = {
  tenantFrom: 'message',
  message: { ...messageSchema.parse({}), maxBytes: MAX_BODY_BYTES },
} as const;

/** For how many dead letters stops are requested concurrently. */
const CHUNK = 100;

/**
 * Removes dead letters permanently. Each is first passed in full to `onDiscard`, which is the last chance to save it.
 * All are acked together at the end, after their tasks' open executions have been asked to stop. A discard that fails
 * or is aborted before then changes nothing.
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
  { signal, onProgress, beforeRemoval, spared = [] }: DiscardControl = {},
): Promise<WithStop<Discarded>> {
  const { filter, limit = Infinity, dryRun } = readSettings(selectionSchema, options);
  const matches = matcher(filter);
  const sources = new SourceFilter(queue);
  const counts = new DeadLetterCounts();
  const selected: Selected[] = [];
  const stops = new ExecutionStops(spared);
  let stop: StopState | undefined;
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
        selected.push({ delivery, ack, executions: deadExecutionsOf(summary) });
      }
      return progress.matched < limit;
    },
    async last() {
      if (selected.length === 0) return;
      beforeRemoval?.();
      stop = await releaseTasks(queue, selected, stops);
      // A discard needs no Redis. Files that are not released expire.
      await releaseTaskFiles(queue, selected).catch(() => undefined);
      for (const { ack } of selected) ack();
      progress.discarded = selected.length;
    },
  });
  stop ??= queue.withRedis && (await stops.confirmOrAssume(queue.withRedis));
  return { ...progress, ...sources.report, ...(stop && { stop }), groups: counts.groups };
}

/**
 * Stops the tasks' executions and deletes their journals. A discard needs no Redis, so a failure here only leads to a
 * warning, and only if an execution may be affected.
 */
async function releaseTasks(
  queue: DeadLetterQueue,
  selected: readonly Selected[],
  stops: ExecutionStops,
): Promise<'not_requested' | undefined> {
  const { withRedis } = queue;
  const queueIds = new Map((await knownQueues(queue)).map((one) => [one.queue, one.queueId]));
  let state: 'not_requested' | undefined;
  const request = async ({ delivery, executions }: Selected): Promise<void> => {
    if (!executions) return;
    const queueId = queueIds.get(executions.queue);
    const isNamed = namesExecutions(executions);
    if (withRedis && queueId !== undefined) {
      try {
        const own = isNamed
          ? deadExecutionsOf(readDeadLetter(await trusted(withRedis, delivery)))
          : executions;
        if (!own) return;
        await withRedis((redis) =>
          Promise.all([
            stopOpenExecutions(redis, queueId, own, stops),
            decideOnJournal(redis, { queueId, key: own.key }, own.deadId, 'discard'),
          ]),
        );
        return;
      } catch {
        // Do not wait for Redis again for each of the remaining dead letters.
        queueIds.clear();
      }
    }
    if (isNamed) state = 'not_requested';
  };
  for (const chunk of chunksOf(selected, CHUNK)) await Promise.all(chunk.map(request));
  return state;
}

async function releaseTaskFiles(
  { withRedis }: DeadLetterQueue,
  selected: readonly Selected[],
): Promise<void> {
  if (!withRedis) return;
  for (const { delivery } of selected.filter((one) => one.delivery.body.includes(NEEDS_FILES))) {
    const decoded = decode(await trusted(withRedis, delivery), ANY_SIZE);
    if (decoded.kind !== 'decoded') continue;
    const { task } = decoded;
    await withRedis((redis) => releaseFiles(redis, ownFileClaims(task), task.key));
  }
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
