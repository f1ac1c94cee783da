import { ValidationError } from '../../../base/core/errors';
import { REPORT_WAIT_MS, retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import { DAY_MS } from '../../../base/core/time';
import { withTimeout } from '../../../base/core/timers';
import { batchWithFallback } from '../../../base/redis/batcher';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import type { ExecutionEnd } from '../../../base/domain/outcome';
import type { LiveToken } from '../../../base/domain/task';
import { InPlaceWait } from './inPlaceWait';
import { addFailedSteps, reportExecutionEnd, staysOpen } from '../outcomes/reportOutcome';

export interface FollowedExecution {
  /**
   * One flag per delivery: true if this execution still owns the delivery's task. The execution must not run a task
   * that it does not own.
   */
  readonly own: readonly boolean[];
  /** The owned tasks that have had an attempt before. */
  readonly retried: readonly LiveToken[];
  /**
   * Records the end of the execution. Never rejects. If Redis is unavailable:
   *
   * - Without `end.outputs`, the call resolves within a second and keeps retrying in the background.
   * - With `end.outputs`, the call waits up to five minutes. If it returned before the outputs were stored, n8n would
   *   report success to the trigger, which would finish the tasks without their results.
   */
  ended(end: ExecutionEnd): Promise<void>;
}

/** Maximum time that an execution waits for Redis when it starts and when it ends, in ms. */
const REDIS_WAIT_MS = 1000;

/**
 * Renews the leases of an execution's tasks, and records how the execution ends. This function runs in the same process
 * as the execution, so it keeps working if the trigger's process dies.
 *
 * Never throws. If Redis is unavailable, the execution is assumed to own all its tasks.
 */
export async function followExecution(
  withRedis: WithRedis,
  tokens: readonly LiveToken[],
  options: {
    /** The n8n execution ID. */
    readonly execution: string;
    /** The lease duration, in ms. */
    readonly leaseMs: number;
    /** The time after which the execution is reported as failed, in ms. */
    readonly taskTimeoutMs: number;
    /** See `worker` in the task record. */
    readonly worker?: string | undefined;
  },
): Promise<FollowedExecution> {
  const { execution, leaseMs, taskTimeoutMs } = options;
  const late = () => new Error('Redis did not respond in time');
  const beginning = withRedis((redis) => beginExecution(redis, tokens, options));
  const claims = await withTimeout(REDIS_WAIT_MS, beginning, late).catch(() =>
    tokens.map(guessClaim),
  );
  const own = claims.map((claim) => claim !== 'lost');
  const kept = tokens.filter((_token, at) => own[at]);
  const renew = () =>
    withRedis((redis) => Promise.all(kept.map((token) => extend(redis, token, leaseMs))));
  const renewing = setInterval(() => void renew().catch(() => undefined), leaseMs / 3).unref();
  const onBegin = () => clearTimeout(timeout);
  const inPlace = new InPlaceWait(withRedis, kept, { execution, leaseMs, onBegin });
  const record = async (end: ExecutionEnd): Promise<void> => {
    const stopRenewing = () => {
      clearInterval(renewing);
      inPlace.stop();
    };
    // If the execution has outputs, keep renewing the leases until the outputs are stored. Storing can be slow, and the
    // leases must not expire meanwhile.
    if (!end.outputs) stopRenewing();
    const recording = retryWhileUnavailable(
      () =>
        withRedis((redis) =>
          inPlace.hasBegun ? inPlace.recordEnd(redis, end) : recordEnd(redis, kept, end),
        ),
      { limitMs: REPORT_WAIT_MS },
    );
    const waitMs = end.outputs ? REPORT_WAIT_MS : REDIS_WAIT_MS;
    await withTimeout(waitMs, recording, late).catch(() => undefined);
    stopRenewing();
  };
  const message = `the execution did not end within ${taskTimeoutMs / 1000} s`;
  const timeout = setTimeout(
    () => void record({ kind: 'failed', error: { name: 'TaskTimeout', message } }),
    taskTimeoutMs,
  ).unref();
  return {
    own,
    retried: tokens.filter((_token, at) => claims[at] === 'retry'),
    async ended(end) {
      clearTimeout(timeout);
      // Record the end even if the timeout has already fired, because a late success still completes the task.
      await record(end);
    },
  };
}

/** Whether an execution still owns a task, and if so, whether this is its first attempt. In the order of the replies. */
const CLAIMS = ['lost', 'first', 'retry'] as const;
type Claim = (typeof CLAIMS)[number];

/** The fencing token of a first attempt is the time at which the task was first seen, in microseconds. */
const guessClaim = ({ fence, since = Infinity }: LiveToken): Claim =>
  fence / 1000 >= since + 1 ? 'retry' : 'first';

async function beginExecution(
  redis: RedisClient,
  tokens: readonly LiveToken[],
  { execution, leaseMs, worker }: Parameters<typeof followExecution>[2],
): Promise<Claim[]> {
  const claims = new Map<LiveToken, Claim>();
  await batchWithFallback(tokens, async (some) => {
    const args = { leaseMs, execution, worker, tokens: some };
    const replies = await beginExecutionScript.run(redis, keysOf(redis, some), args);
    some.forEach((token, at) => claims.set(token, CLAIMS[replies[at] ?? 1]));
  });
  return tokens.map((token) => claims.get(token) ?? 'first');
}

/**
 * Records the end of an execution for each of its tasks. When a batch of several tasks fails, it is unknown which task
 * caused the failure. The tasks are then marked as idle instead of failed, and each runs again on its own.
 */
async function recordEnd(
  redis: RedisClient,
  tokens: readonly LiveToken[],
  end: ExecutionEnd,
): Promise<void> {
  if (end.kind === 'failed' && tokens.length > 1) {
    await batchWithFallback(tokens, async (some) => {
      const fences = some.map(({ fence }) => fence);
      await endIdleExecutionScript.run(redis, keysOf(redis, some), {
        fences,
        staysOpen: staysOpen(end),
      });
    });
    await Promise.all(tokens.map((token) => addFailedSteps(redis, token, end)));
  } else {
    await Promise.all(tokens.map((token) => reportExecutionEnd(redis, token, end)));
  }
}

/** The longest lease that a node may request, in ms. */
export const MAX_LEASE_MS = DAY_MS;

/**
 * Keeps a task's lease for at least `ms`, even if the trigger's process dies. The task timeout still applies.
 *
 * @param ms 1 to 86,400,000
 * @returns when the lease expires
 * @throws ValidationError when `ms` is out of range, or the run no longer owns the task
 */
export async function extendLease(redis: RedisClient, token: LiveToken, ms: number): Promise<Date> {
  if (!(ms >= 1 && ms <= MAX_LEASE_MS)) {
    throw new ValidationError(
      'Duration',
      'is not between 1 ms and 24 hours',
      'Enter a duration in that range.',
    );
  }
  const leaseUntil = await extend(redis, token, ms);
  if (leaseUntil > 0) return new Date(leaseUntil);
  throw new ValidationError(
    'Delivery',
    `no longer owns task "${token.key}"`,
    'The task has ended, or another execution is running it. Any further work in this execution may be duplicated.',
  );
}

/** @returns the lease's expiry (Unix time in ms), or 0 if the run no longer owns the task */
async function extend(
  redis: RedisClient,
  { queueId, key, fence }: LiveToken,
  ms: number,
): Promise<number> {
  const task = redis.keys.task(queueId, key);
  return await extendLeaseScript.run(redis, { task }, { fence, ms: Math.round(ms) });
}

function keysOf(redis: RedisClient, tokens: readonly LiveToken[]): { tasks: string[] } {
  return { tasks: tokens.map(({ queueId, key }) => redis.keys.task(queueId, key)) };
}

export const beginExecutionScript = luaScript(__dirname, 'beginExecution', {
  keys: { tasks: lua.list(lua.key) },
  args: {
    leaseMs: lua.number,
    execution: lua.text,
    worker: lua.optional(lua.text),
    tokens: lua.list({ fence: lua.numeral, fingerprint: lua.text }),
  },
  reply: lua.reply<(0 | 1 | 2)[]>(),
  each: true,
});

const endIdleExecutionScript = luaScript(__dirname, 'endIdleExecution', {
  keys: { tasks: lua.list(lua.key) },
  args: { staysOpen: lua.flag, fences: lua.list(lua.numeral) },
  each: true,
});

const extendLeaseScript = luaScript(__dirname, 'extendLease', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, ms: lua.number },
  reply: Number,
});
