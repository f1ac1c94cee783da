import type { TaskQuery } from '../../../base/domain/task';
import type { RedisClient } from '../../../base/redis/client';
import { cancelWaiting } from '../../conversations/lookup';
import { locateUnder } from '../lookup/locate';
import { type Canceled, type CancelOptions, cancelSwarm } from './cancelSwarm';

/**
 * Cancels a task and all its descendants. Its current and future deliveries are acked without running. Without
 * `options.executions`, an execution in progress is not interrupted, and its outcome is ignored unless it succeeds.
 *
 * Unless `task.scope` restricts it, the task's key can also identify:
 *
 * - A chat message. If the message is still waiting, only that message is canceled. If a task has already picked it up,
 *   that whole task is canceled.
 * - A chat. The messages that it has sent so far are canceled.
 *
 * @throws ValidationError when the key is ambiguous
 */
export async function cancelQueried(
  redis: RedisClient,
  task: TaskQuery,
  options: CancelOptions,
): Promise<Canceled> {
  const { queueId, key, scope } = task;
  let found = await locateUnder(redis, { queueId, key, scope });
  if (!('run' in found)) {
    const result = await cancelSwarm(redis, task, options);
    // Repeat the lookup, because a chat message with this key may have joined a conversation between the first lookup
    // and the cancellation.
    if (result.canceled) found = await locateUnder(redis, { queueId, key, scope });
    if (!('run' in found)) return result;
  }
  const { conversationId, message, legacyRun } = found;
  const { count, run = legacyRun } = await cancelWaiting(redis, queueId, conversationId, message);
  const result = run && (await cancelSwarm(redis, { queueId, key: run }, options));
  return result && count === 0 ? result : { canceled: true, state: 'canceled' };
}
