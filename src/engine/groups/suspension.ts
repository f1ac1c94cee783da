import { backoffByAge } from '../../base/core/backoff';
import type { RedisClient } from '../../base/redis/client';
import { groupRecord } from '../../base/redis/groupRecord';
import type { HashValues } from '../../base/redis/hashRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { recordMissedResume, recordSuspension } from './resumeHealth';

/*
 * An execution can suspend while it waits for a group of tasks. Normally a trigger resumes it as soon as the group
 * closes. As a fallback, n8n's wait timer also wakes the execution. If the group has closed by then, the execution
 * collects the results. If not, it suspends again.
 */

/** The behaviour of the n8n timer that wakes a suspended execution. */
export interface HostTimer {
  /** During the last `leadMs` ms before the timer fires, a trigger cannot resume the execution. */
  readonly leadMs: number;
  /** Whether the execution can safely wake up before its group's deadline and then suspend again. */
  readonly canRepeat: boolean;
  /** Whether a late wake-up fails the execution, because the host counts the wait towards a timeout. */
  readonly hasTimeout: boolean;
}

/** The age and remaining time of an open group. */
export interface OpenGroupTimes {
  readonly ageMs: number;
  /** Time left until the group's deadline. */
  readonly leftMs: number;
}

/** After a group's deadline, a trigger has this many ms to resume the suspended execution. */
const GRACE_MS = 15_000;
/** Allowance for clock drift between Redis and n8n, in ms. */
const DRIFT_MS = 1000;
/**
 * The interval between timer wake-ups of a suspended execution. It grows with the group's age if no trigger is running.
 * A shorter minimum would not help, because n8n polls for due executions only once a minute.
 */
const INTERVAL = { share: 0.2, minMs: 60_000, maxMs: 1_800_000 };

/** Returns the delay, in ms, after which n8n's fallback timer should wake a suspended execution. */
export function wakeUpDelay(
  { ageMs, leftMs }: OpenGroupTimes,
  { leadMs, canRepeat, hasTimeout }: HostTimer,
  hasTrigger: boolean,
): number {
  if (hasTrigger) {
    const isLast = !canRepeat || hasTimeout || leftMs <= INTERVAL.maxMs;
    return isLast ? leftMs + GRACE_MS + leadMs : INTERVAL.maxMs;
  }
  const interval = backoffByAge(ageMs, INTERVAL);
  return Math.round(Math.min(leftMs + DRIFT_MS, canRepeat ? interval : Infinity));
}

/**
 * Records that an execution is about to suspend until a group closes.
 *
 * @returns `wakeInMs` is the delay for n8n's fallback timer. `leftMs` is the time left until the group's deadline.
 */
export async function planWakeUp(
  redis: RedisClient,
  group: string,
  timer: HostTimer,
): Promise<{ readonly wakeInMs: number; readonly leftMs: number }> {
  const { installation, now, deadline, openedAt } = await readTimes(redis, group);
  const times = { ageMs: now - openedAt, leftMs: Math.max(0, deadline - now) };
  const unattendedMs = wakeUpDelay(times, timer, false);
  const hasTrigger = await recordSuspension(redis, installation, unattendedMs);
  return { wakeInMs: wakeUpDelay(times, timer, hasTrigger), leftMs: times.leftMs };
}

/**
 * Called when n8n's wait timer, the fallback, has woken an execution. If a trigger should have resumed the execution
 * earlier, records that failure for alerting.
 *
 * @param wakeAt when the timer was due (Unix time in ms, by the local clock)
 * @returns whether the group is still open
 */
export async function checkWakeUp(
  redis: RedisClient,
  group: string,
  wakeAt: number,
  { leadMs }: HostTimer,
): Promise<boolean> {
  const { installation, now, deadline, closedAt } = await readTimes(redis, group);
  const isOpen = closedAt === Infinity && now < deadline;
  const lateMs = Date.now() - wakeAt;
  // A timer that is late by more than one polling interval means that n8n was down. Triggers cannot resume an execution
  // while n8n is down, so do not record a missed resume.
  if (lateMs > INTERVAL.minMs) return isOpen;
  const unclaimedMs = now - lateMs - leadMs - Math.min(deadline, closedAt);
  if (unclaimedMs > GRACE_MS / 2) await recordMissedResume(redis, installation, group);
  return isOpen;
}

const TIME_FIELDS = ['queueId', 'openedAt', 'deadline', 'closedAt'] as const;

/**
 * Reads a group's timestamps (Unix time in ms, by the Redis clock). `closedAt` is Infinity while the group is open. A
 * group that does not exist is due now.
 */
async function readTimes(redis: RedisClient, group: string) {
  const fields = groupRecord.namesOf(TIME_FIELDS);
  const [now, values] = await readTimesScript.run(redis, redis.keys.groupKeys(group), { fields });
  const record = groupRecord.decodeValues(values, TIME_FIELDS);
  const {
    queueId: installation = '',
    openedAt = now,
    deadline = now,
    closedAt = Infinity,
  } = record;
  return { installation, now, openedAt, deadline, closedAt };
}

const readTimesScript = luaScript(__dirname, 'readGroupTimes', {
  keys: { group: lua.key },
  args: { fields: lua.list(lua.text) },
  reply: lua.reply<[now: number, values: HashValues]>(),
});
