import type { RunResult } from '../../base/domain/outcome';
import type { Lease } from '../../base/domain/task';
import { conversationOfRun } from '../../base/messages/conversation';
import type { RedisClient, WaitForRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/**
 * Updates a conversation when its task is aborted or the task's execution ends. Ignores tasks outside conversations.
 */
export class ConversationRuns {
  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly waitForRedis: WaitForRedis,
  ) {}

  /**
   * Checks whether an attempt failed only because a new chat message interrupted it (restart mode). If so, cancels
   * the task, so that a new task can process the old and new messages together.
   *
   * @returns true if the task was cancelled. The caller must then skip its normal failure handling.
   */
  async withdraw({ key, fence }: Lease, result: RunResult): Promise<boolean> {
    if (!hasFailed(result) || conversationOfRun(key) === undefined) return false;
    const { redis, queueId } = this;
    const withdraw = () =>
      withdrawRunScript.run(redis, { task: redis.keys.task(queueId, key) }, { fence });
    return (await this.waitForRedis(withdraw)) === 1;
  }

  /** Records that an attempt's n8n execution is over, so that the conversation's next task may start. Never rejects. */
  async vacate({ key, fence }: Lease): Promise<void> {
    if (conversationOfRun(key) === undefined) return;
    const { redis, queueId } = this;
    const args = { fence, channel: redis.keys.changedTasks(queueId) };
    // Errors can be ignored: without this update, the conversation's next task still starts after one lease period.
    await vacateRunScript.run(redis, { task: redis.keys.task(queueId, key) }, args).catch(() => 0);
  }
}

const hasFailed = (result: RunResult): boolean =>
  ['fail', 'retry_later'].includes(result.kind) ||
  (result.kind === 'ended' && result.end.kind === 'failed');

const withdrawRunScript = luaScript(__dirname, 'withdrawRun', {
  keys: { task: lua.key },
  args: { fence: lua.numeral },
  reply: lua.reply<0 | 1>(),
});

const vacateRunScript = luaScript(__dirname, 'vacateRun', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, channel: lua.text },
});
