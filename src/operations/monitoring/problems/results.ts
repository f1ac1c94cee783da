import { MINUTE_MS } from '../../../base/core/time';
import { omission } from '../../../base/domain/result';
import { MAX_SHARE } from '../../../base/redis/memory';
import { MAX_MEMORY_WAIT_MS } from '../../../engine/groups/memoryWait';
import { type Incident, OMISSION_INCIDENTS } from '../../../engine/queues/incidents';
import type { QueueSnapshot } from '../snapshot';
import { ifRecorded, type RuleContext, type RuleResult } from './kind';

/* The rules about the room for a queue's results. */

/** A waiting task asks every two seconds, and is out of sight for a few while it is requeued. */
const WAIT_QUIET_MS = 15_000;
const OMISSION_QUIET_MS = 10 * MINUTE_MS;

const lastTimeOf = ({ counts }: QueueSnapshot, incident: Incident): number =>
  counts[`${incident}_at`] ?? -Infinity;

export const isWaitingForMemory = (seen: QueueSnapshot, at: Date): boolean =>
  at.getTime() - lastTimeOf(seen, 'memory_wait') <= WAIT_QUIET_MS;

export function memoryHold(seen: QueueSnapshot, { snapshot }: RuleContext): RuleResult {
  const isHeld = isWaitingForMemory(seen, snapshot.at);
  return {
    condition: ifRecorded(snapshot, isHeld),
    beginMs: 0,
    text: isHeld
      ? `Tasks in "${seen.queue}" wait, because Redis is more than ${MAX_SHARE * 100}% full and has no room for their results.`
      : `No task in "${seen.queue}" waits for memory.`,
    hint: `Raise maxmemory. After ${MAX_MEMORY_WAIT_MS / MINUTE_MS} minutes without room, the unstarted tasks are canceled.`,
  };
}

export function omittedResults(
  seen: QueueSnapshot,
  { snapshot, settings }: RuleContext,
): RuleResult {
  const timeOf = (reason: (typeof OMISSION_INCIDENTS)[number]) =>
    lastTimeOf(seen, `omitted:${reason}`);
  const latest = OMISSION_INCIDENTS.reduce((one, other) =>
    timeOf(other) > timeOf(one) ? other : one,
  );
  const isRecent = snapshot.at.getTime() - timeOf(latest) <= OMISSION_QUIET_MS + settings.everyMs;
  return {
    condition: ifRecorded(snapshot, isRecent),
    value: OMISSION_INCIDENTS.reduce(
      (sum, reason) => sum + (seen.counts[`omitted:${reason}`] ?? 0),
      0,
    ),
    beginMs: 0,
    text: isRecent
      ? `A task in "${seen.queue}" is done, but its result was not stored.`
      : `No result of "${seen.queue}" was omitted in the last ten minutes.`,
    hint:
      latest === 'files_missing'
        ? "Its files could not be copied. Check n8n's file store, and the task's screen for the error."
        : omission(latest).message,
  };
}
