import { GROUP_TTL_MS } from '../domain/groups';
import { recordMissedResume, recordSuspension } from '../monitoring/resumeHealth';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * A trigger normally resumes an execution as soon as its group closes. In case it does not, the execution also wakes up
 * by the host's timer, takes the group if that has closed, and otherwise suspends again.
 */

/** How the host's timer behaves for an execution. */
export interface HostTimer {
  /** For this long before the timer fires, a trigger cannot resume the execution, ms. */
  readonly leadMs: number;
  /** Whether the execution may wake up before its deadline, and suspend again. */
  readonly canRepeat: boolean;
  /** Whether a late wake-up fails the execution, because the host counts the wait towards a timeout. */
  readonly hasTimeout: boolean;
}

/** The state of an open group. Times are ms. */
export interface OpenGroupTimes {
  readonly ageMs: number;
  /** Until its deadline. */
  readonly leftMs: number;
}

/** Time that a trigger has after the deadline to resume the execution, ms. */
const GRACE_MS = 15_000;
/** Covers the drift between the clocks of Redis and the host, ms. */
const DRIFT_MS = 1000;
/** n8n looks for due executions once a minute. */
const MIN_INTERVAL_MS = 60_000;
const MAX_INTERVAL_MS = 1_800_000;
/** Without a trigger, the interval is this share of the group's age. */
const BACKOFF_FACTOR = 0.2;

/** @returns ms until the timer should wake the execution */
export function wakeUpDelay(
  { ageMs, leftMs }: OpenGroupTimes,
  { leadMs, canRepeat, hasTimeout }: HostTimer,
  hasTrigger: boolean,
): number {
  if (hasTrigger) {
    const isLast = !canRepeat || hasTimeout || leftMs <= MAX_INTERVAL_MS;
    return isLast ? leftMs + GRACE_MS + leadMs : MAX_INTERVAL_MS;
  }
  const interval = Math.min(Math.max(ageMs * BACKOFF_FACTOR, MIN_INTERVAL_MS), MAX_INTERVAL_MS);
  return Math.round(Math.min(leftMs + DRIFT_MS, canRepeat ? interval : Infinity));
}

/**
 * Records that an execution suspends for an open group.
 *
 * @returns ms until the timer should wake it, and until the deadline
 */
export async function planWakeUp(
  redis: RedisClient,
  group: string,
  timer: HostTimer,
): Promise<{ readonly wakeInMs: number; readonly leftMs: number }> {
  const { installation, now, due, opened } = await readTimes(redis, group);
  const times = { ageMs: now - opened, leftMs: Math.max(0, due - now) };
  const unattendedMs = wakeUpDelay(times, timer, false);
  const hasTrigger = await recordSuspension(redis, installation, unattendedMs);
  return { wakeInMs: wakeUpDelay(times, timer, hasTrigger), leftMs: times.leftMs };
}

/**
 * Called when the timer has woken an execution. Raises the alert if a trigger had time to resume it first.
 *
 * @param wakeAt when the timer was due, ms since 1970 by the clock of this host
 */
export async function checkWakeUp(
  redis: RedisClient,
  group: string,
  wakeAt: number,
  { leadMs }: HostTimer,
): Promise<void> {
  const { installation, now, due, ended } = await readTimes(redis, group);
  const lateMs = Date.now() - wakeAt;
  // The host was down, and its triggers with it.
  if (lateMs > MIN_INTERVAL_MS) return;
  const unclaimedMs = now - lateMs - leadMs - Math.min(due, ended);
  if (unclaimedMs > GRACE_MS / 2) await recordMissedResume(redis, installation, group);
}

/** Times are ms since 1970 by the clock of Redis. `ended` is Infinity while the group is open. */
async function readTimes(redis: RedisClient, group: string) {
  const [base = ''] = redis.keys.group(group);
  const [now, installation = '', due, ttl, closed] = (await redis.run(
    readTimesScript,
    [base],
    [],
  )) as string[];
  const deadlineMs = Number(ttl) - GROUP_TTL_MS;
  return {
    installation,
    now: Number(now),
    due: Number(due),
    opened: Number(due) - deadlineMs,
    ended: closed ? Number(closed) : Infinity,
  };
}

const readTimesScript = luaScript(__dirname, 'readGroupTimes');
