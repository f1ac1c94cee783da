import type { ExecutionEnd } from '../domain/outcome';
import type { LiveToken } from '../domain/task';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';
import { recordOutcome, reportExecutionEnd } from './reportOutcome';

/*
 * An execution that waits in place for other tasks keeps running, but must not keep what those tasks need. So its own tasks
 * enter the state `waiting`, as at a Wait node: the trigger acks their deliveries and returns slots, tenant permits and
 * rate-limit reservations, and Max Wait at a Wait Node replaces the Task Timeout.
 *
 * Unlike a suspended execution, this one dies with its process. It therefore sends a heartbeat until it ends or is suspended,
 * and `WaitingTasks` fails the attempt when the heartbeat stops.
 */

/** Leases after which a heartbeat is overdue. */
const HEARTBEAT_LEASES = 2;

/** The executions that this process runs for a trigger, by their IDs. */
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

export class InPlaceWait {
  /** The tasks may be in the state `waiting`, so the end must be recorded with `recordEnd`. */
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
    // Each report would publish another wait-limit message.
    if (this.isReported) return;
    const { leaseMs, onBegin } = this.options;
    const beat = () => this.withRedis((redis) => this.record(redis, HEARTBEAT_LEASES * leaseMs));
    // Before the report: without a heartbeat, n8n's record of the running execution would be read for its end.
    await beat();
    if (this.isStopped) return;
    this.hasBegun = true;
    onBegin();
    this.heartbeat ??= setInterval(() => void beat().catch(() => undefined), leaseMs / 3).unref();
    await this.withRedis(async (redis) => {
      // This report would replace the real end.
      if (this.isStopped) return;
      const waiting = { kind: 'waiting' } as const;
      await Promise.all(this.tokens.map((token) => reportExecutionEnd(redis, token, waiting)));
    });
    this.isReported = true;
  }

  /** The execution has ended or was suspended. */
  stop(): void {
    this.isStopped = true;
    clearInterval(this.heartbeat);
    const { execution } = this.options;
    if (running.get(execution) === this) running.delete(execution);
  }

  /** Safe to repeat. */
  async recordEnd(redis: RedisClient, end: ExecutionEnd): Promise<void> {
    if (end.kind === 'waiting') await this.record(redis, 0);
    const { tokens } = this;
    await Promise.all(tokens.map((token) => reportEndAfterWait(redis, token, end, tokens.length)));
  }

  private async record(redis: RedisClient, validMs: number): Promise<void> {
    await Promise.all(
      this.tokens.map(({ queueId, key, fence }) =>
        redis.run(recordInPlaceScript, [redis.keys.task(queueId, key)], [String(fence), validMs]),
      ),
    );
  }
}

/** The failure of an execution with several tasks does not show which of them caused it. Each runs again, alone. */
export async function reportEndAfterWait(
  redis: RedisClient,
  token: LiveToken,
  end: ExecutionEnd,
  tasks: number,
): Promise<void> {
  if (end.kind !== 'failed' || tasks <= 1) return await reportExecutionEnd(redis, token, end);
  const { message } = end.error;
  await recordOutcome(redis, token, { kind: 'retry_later', afterMs: 0, counts: false, message });
}

const recordInPlaceScript = luaScript(__dirname, 'recordInPlace');
