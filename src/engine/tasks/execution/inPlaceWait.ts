import type { ExecutionEnd } from '../../../base/domain/outcome';
import type { LiveToken } from '../../../base/domain/task';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { addFailedSteps, recordOutcome, reportExecutionEnd } from '../outcomes/reportOutcome';

/*
 * An execution can wait for other tasks "in place": it keeps running instead of being suspended. Those tasks may need
 * the capacity that the execution holds. Each task that the execution is processing therefore enters the `waiting`
 * state, as it would at a Wait node:
 *
 * - The trigger acks the task's delivery.
 * - The task gives up its concurrency slots (queue and tenant) and its rate limit reservations.
 * - The setting "Max Wait at a Wait Node" applies instead of "Task Timeout".
 *
 * Unlike a suspended execution, such an execution dies with its process. It therefore sends heartbeats until it ends or
 * is suspended. If the heartbeats stop before then, `WaitNodePoller` fails the attempt.
 */

/** A heartbeat is overdue after this many lease durations. */
const HEARTBEAT_LEASES = 2;

/** The trigger-started executions that are running in this process, by execution ID. */
const running = new Map<string, InPlaceWait>();

/**
 * Puts the tasks of an execution in this process into the state `waiting`. Does nothing if it has no tasks, or if they are
 * waiting already.
 *
 * @throws UnavailableError while Redis is unavailable; safe to repeat
 */
export async function beginInPlaceWait(execution: string): Promise<void> {
  await running.get(execution)?.begin();
}

/** Returns whether a trigger started this execution in this process, and it has not been suspended since. */
export const isFollowed = (execution: string): boolean => running.has(execution);

export class InPlaceWait {
  /** Whether the tasks may have entered the `waiting` state. If so, call `recordEnd` when the execution ends. */
  hasBegun = false;
  private isReported = false;
  private isStopped = false;
  private heartbeat: NodeJS.Timeout | undefined;

  constructor(
    private readonly withRedis: WithRedis,
    private readonly tokens: readonly LiveToken[],
    private readonly options: {
      readonly execution: string;
      readonly leaseMs: number;
      onBegin(): void;
    },
  ) {
    running.set(options.execution, this);
  }

  async begin(): Promise<void> {
    // Report the wait only once, because each report makes the trigger publish another timeout message.
    if (this.isReported) return;
    const { leaseMs, onBegin } = this.options;
    const beat = () => this.withRedis((redis) => this.record(redis, HEARTBEAT_LEASES * leaseMs));
    // Send a heartbeat before reporting that the execution is waiting. `WaitNodePoller` treats a waiting execution
    // without a heartbeat as suspended, and would poll n8n's database for its result while it is still running.
    await beat();
    if (this.isStopped) return;
    this.hasBegun = true;
    onBegin();
    this.heartbeat ??= setInterval(() => void beat().catch(() => undefined), leaseMs / 3).unref();
    await this.withRedis(async (redis) => {
      // If the execution has ended in the meantime, reporting `waiting` would overwrite its real outcome.
      if (this.isStopped) return;
      const waiting = { kind: 'waiting' } as const;
      await Promise.all(this.tokens.map((token) => reportExecutionEnd(redis, token, waiting)));
    });
    this.isReported = true;
  }

  /** Stops the heartbeat. Call it when the execution has ended or has been suspended. */
  stop(): void {
    this.isStopped = true;
    clearInterval(this.heartbeat);
    const { execution } = this.options;
    if (running.get(execution) === this) running.delete(execution);
  }

  /** Records the end or suspension of the execution for each of its tasks. Idempotent. */
  async recordEnd(redis: RedisClient, end: ExecutionEnd): Promise<void> {
    if (end.kind === 'waiting') await this.record(redis, 0);
    const { tokens } = this;
    await Promise.all(tokens.map((token) => reportEndAfterWait(redis, token, end, tokens.length)));
  }

  private async record(redis: RedisClient, validMs: number): Promise<void> {
    await Promise.all(
      this.tokens.map(({ queueId, key, fence }) =>
        recordInPlaceScript.run(redis, { task: redis.keys.task(queueId, key) }, { fence, validMs }),
      ),
    );
  }
}

/**
 * Reports how an execution ended after a wait. If an execution with several tasks fails, the task at fault is unknown,
 * so each task is retried on its own without using up an attempt.
 */
export async function reportEndAfterWait(
  redis: RedisClient,
  token: LiveToken,
  end: ExecutionEnd,
  tasks: number,
): Promise<void> {
  if (end.kind !== 'failed' || tasks <= 1) return await reportExecutionEnd(redis, token, end);
  const { message } = end.error;
  await recordOutcome(redis, token, { kind: 'retry_later', afterMs: 0, counts: false, message });
  await addFailedSteps(redis, token, end);
}

const recordInPlaceScript = luaScript(__dirname, 'recordInPlace', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, validMs: lua.number },
});
