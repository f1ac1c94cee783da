import type { RunResult } from '../domain/outcome';
import type { Lease } from '../domain/task';
import { conversationOfRun } from '../messages/conversation';
import type { RedisClient, WaitForRedis } from '../redis/client';
import { luaScript } from '../redis/script';

/** What the consumer of a run tells its conversation. For other tasks the methods do nothing. */
export class ConversationRuns {
  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly waitForRedis: WaitForRedis,
  ) {}

  /**
   * Withdraws a run that failed because a new message stopped it.
   *
   * @returns whether the run is withdrawn. Its failure then does not count
   */
  async withdraw({ key, fence }: Lease, result: RunResult): Promise<boolean> {
    if (!hasFailed(result) || conversationOfRun(key) === undefined) return false;
    const { redis, queueId } = this;
    const withdraw = () =>
      redis.run(withdrawRunScript, [redis.keys.task(queueId, key)], [String(fence)]);
    return (await this.waitForRedis(withdraw)) === 1;
  }

  /** The execution under a lease is over or never began, so the next run may start. Never rejects. */
  async vacate({ key, fence }: Lease): Promise<void> {
    if (conversationOfRun(key) === undefined) return;
    const { redis, queueId } = this;
    const args = [String(fence), redis.keys.changedTasks(queueId)];
    // After a failure the next run starts one lease later.
    await redis.run(vacateRunScript, [redis.keys.task(queueId, key)], args).catch(() => 0);
  }
}

const hasFailed = (result: RunResult): boolean =>
  ['fail', 'retry_later'].includes(result.kind) ||
  (result.kind === 'ended' && result.end.kind === 'failed');

const withdrawRunScript = luaScript(__dirname, 'withdrawRun');

const vacateRunScript = luaScript(__dirname, 'vacateRun');
