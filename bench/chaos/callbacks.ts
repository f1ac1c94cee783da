import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';

import { Redis } from 'ioredis';

import { type ReceivedCall, signatureOf, startReceiver } from '../../test/support/mocks/receiver';
import type { RedisServer } from '../../test/support/servers/redis';
import {
  type Evidence,
  type Finding,
  type Findings,
  groupBy,
  type SentTask,
  unexplainedOf,
} from './evidence';
import type { Seen } from './recorder';
import { leasedAt, REACH_MS, type FaultTime } from './repeats';

interface Callback extends ReceivedCall {
  /** When the callback arrived, as Unix time in ms. */
  readonly at: number;
  readonly isAccepted: boolean;
}

export type CallbackReceiver = Awaited<ReturnType<typeof startCallbackReceiver>>;

interface Servers {
  readonly receiver: CallbackReceiver;
  readonly redisServer: RedisServer;
}

/** Percentage of callbacks whose first attempt the receiver rejects with 503. */
const REFUSED_PERCENT = 10;
/**
 * Missing callbacks count as lost once no callback has arrived for this long, unless they await a retry. The wait must
 * outlast the lease that a process holds while it sends a callback.
 */
const QUIET_MS = 90_000;
/** A retry that has not arrived by then is stuck. */
const MAX_QUIET_MS = 600_000;

const NO_RESULT = 'without the result';

/**
 * Returns a callback URL path that is unique to the task and its sender. Some tasks are dispatched twice: `first` sends
 * the original, and `second` sends the duplicate.
 */
export const callbackPath = (task: string, sender: 'first' | 'second') => `/${sender}/${task}`;

const pathsOf = ({ id, isSentTwice }: SentTask) =>
  isSentTwice
    ? [callbackPath(id, 'first'), callbackPath(id, 'second')]
    : [callbackPath(id, 'first')];

export async function startCallbackReceiver() {
  const callbacks: Callback[] = [];
  const known = new Set<string>();
  const receiver = await startReceiver((call) => {
    const isAccepted = known.has(call.path) || (known.size * 37) % 100 >= REFUSED_PERCENT;
    known.add(call.path);
    callbacks.push({ ...call, at: Date.now(), isAccepted });
    return isAccepted ? 200 : 503;
  });
  return {
    url: receiver.url,
    secret: randomBytes(32).toString('base64'),
    callbacks: callbacks as readonly Callback[],
    stop: () => receiver.stop(),
  };
}

/**
 * Returns the paths of the refused callbacks that Redis holds for a retry. The backoff is about half the time since the
 * task ended, so the callback of a duplicate that was handled late can wait for minutes.
 */
export async function awaitingRetry({ receiver, redisServer }: Servers): Promise<string[]> {
  const redis = new Redis(redisServer.url);
  try {
    const sets = await redis.keys('*}:callbacks');
    const entries = await Promise.all(sets.map((set) => redis.zrange(set, 0, -1)));
    const pending = entries.flat().map((entry) => (JSON.parse(entry) as { to: string }).to);
    return receiver.callbacks
      .filter(({ isAccepted }) => !isAccepted)
      .map(({ path }) => path)
      .filter((path) => pending.some((to) => to.startsWith(`${receiver.url}${path} `)));
  } finally {
    redis.disconnect();
  }
}

/**
 * Waits for outstanding callbacks, then checks that each task's callbacks:
 *
 * - report the task's actual outcome
 * - arrived after the task ended
 * - have the same `webhook-id` on every delivery to one URL
 *
 * A missing callback, a missing result or a changed `webhook-id` is acceptable only if Redis lost its data.
 */
export async function checkCallbacks(evidence: Evidence, servers: Servers): Promise<Findings> {
  const { callbacks, secret } = servers.receiver;
  const { tasks, faults, dead } = evidence;
  const seenOf = groupBy(evidence.seen, ({ task }) => task);
  const recipients = tasks.flatMap((task) =>
    pathsOf(task).map((path) => ({ task, path, seen: seenOf.get(task.id) ?? [] })),
  );
  const findMissing = (): Finding[] => {
    const told = new Set(callbacks.filter((one) => one.isAccepted).map(({ path }) => path));
    return recipients
      .filter(({ path }) => !told.has(path))
      .map(({ task, path, seen }) => {
        // The callback URL of a duplicate is at risk from the moment the duplicate is sent. The consumer saves the URL
        // in Redis and drops the message, possibly long before the task runs, so Redis then holds the only copy.
        const since = path === callbackPath(task.id, 'second') ? task.sentAt : undefined;
        const because = faults.find(
          (fault) => forgetsTask(fault, seen, since) || fault.erasedRetries?.includes(path),
        );
        const isRefused = callbacks.some((one) => one.path === path);
        const what = `no ${isRefused ? 'retry of the ' : ''}callback to ${path}`;
        return { task: task.id, what, because };
      });
  };
  const since = Date.now();
  const mayArrive = async () => {
    const quietMs = Date.now() - Math.max(since, callbacks.at(-1)?.at ?? 0);
    if (quietMs <= QUIET_MS) return true;
    return quietMs <= MAX_QUIET_MS && (await awaitingRetry(servers)).length > 0;
  };
  while (unexplainedOf(findMissing()).length > 0 && (await mayArrive())) await delay(500);

  const byPath = groupBy(callbacks, ({ path }) => path);
  const wrong: Finding[] = [];
  const secondEnds: Finding[] = [];
  for (const { task, path, seen } of recipients) {
    const own = byPath.get(path) ?? [];
    for (const callback of own) {
      const problem = problemOf(callback, secret, task, seen, dead.has(task.id));
      if (!problem) continue;
      const before = seen.filter(({ at }) => at <= callback.at);
      const because =
        problem === NO_RESULT ? faults.find((fault) => forgetsTask(fault, before)) : undefined;
      wrong.push({ task: task.id, what: `${problem}: ${callback.text}`, because });
    }
    if (new Set(own.map(({ headers }) => headers['webhook-id'])).size < 2) continue;
    const because = faults.find(
      ({ mayRepeat, from, until }) =>
        mayRepeat === 'forgotten' && task.sentAt <= until && from <= (own.at(-1)?.at ?? 0),
    );
    secondEnds.push({ task: task.id, what: `two ends were announced to ${path}`, because });
  }
  const missing = findMissing();
  const lost = unexplainedOf(missing);
  const accepted = callbacks.filter(({ isAccepted }) => isAccepted);
  return {
    figures: {
      recipients: recipients.length,
      refused: callbacks.length - accepted.length,
      repeated: accepted.length - (recipients.length - missing.length),
      lost_with_redis: missing.length - lost.length,
      result_lost_with_redis: wrong.length - unexplainedOf(wrong).length,
      wrong: unexplainedOf(wrong).length,
    },
    lost,
    unexplained: unexplainedOf(wrong, secondEnds),
  };
}

/**
 * Returns whether the fault could have erased a task's result and callback URLs. From the start of the task until its
 * callbacks are delivered, Redis holds the only copy of this data.
 */
function forgetsTask(
  { mayRepeat, from, until }: FaultTime,
  seen: readonly Seen[],
  since?: number,
): boolean {
  const last = seen.at(-1);
  if (mayRepeat !== 'forgotten' || !last) return false;
  return (since ?? leasedAt(last.fence)) <= until && last.at >= from - REACH_MS;
}

function problemOf(
  callback: Callback,
  secret: string,
  task: SentTask,
  seen: readonly Seen[],
  isDead: boolean,
): string | undefined {
  const { task_id: id, state, result } = callback.json;
  const signatures = String(callback.headers['webhook-signature']).split(' ');
  if (!signatures.includes(signatureOf(callback, secret))) return 'wrong signature';
  if (id !== task.id) return 'of another task';
  const before = seen.filter(({ until }) => until <= callback.at);
  if (state === 'dead_lettered') {
    if (!isDead) return 'there is no dead letter';
    return before.length > 0 ? undefined : 'before the failure';
  }
  if (state !== 'done') return 'wrong state';
  const effects = before.filter(({ what }) => what === 'effect');
  if (effects.length === 0) return 'before the side effect';
  if (result === undefined) return NO_RESULT;
  const isTrue = effects.some(({ receipt }) => receipt === (result as { receipt: number }).receipt);
  return isTrue ? undefined : 'no side effect has produced this result';
}
