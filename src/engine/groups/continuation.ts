import type { WaitingExecution } from '../../base/domain/host';
import type { JoinSpec } from '../../base/messages/encode';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { unlistClosedGroup } from './swarmIndex';

export { executionResumer } from './resumer';

/**
 * Returns a pseudo queue ID that stands for a whole n8n installation. A group normally stores the ID of the queue that
 * receives its join task. If an execution waits for the group instead, this ID is stored, so that any trigger in the
 * installation can resume the execution.
 */
export const installationId = (installation: string): string => `installation|${installation}`;

/** Whether an execution waits for the group at Run in Parallel, or did so. Such a group has no join task. */
export async function isAwaited(redis: RedisClient, group: string): Promise<boolean> {
  const { queueId = '' } = await readGroupRecord(redis, group, 'queueId');
  return queueId.startsWith(installationId(''));
}

export interface TakenGroup extends Pick<JoinSpec, 'asked'> {
  /** The task or execution that started the group was stopped, so the results must not be used. */
  readonly isAbandoned?: boolean;
}

/**
 * Hands a group of child tasks over to the execution that is waiting for their results.
 *
 * If the group has closed or timed out, it is marked as received. It stays in Redis, so that a retry can reuse the
 * results if a later node fails.
 *
 * If the group is still open, the execution is registered and will be resumed when the group closes.
 *
 * @returns the stored details of the group; undefined if the execution has to wait
 */
export async function takeGroup(
  redis: RedisClient,
  group: string,
  waiting: WaitingExecution,
): Promise<TakenGroup | undefined> {
  const [plan, installation, abandoned] = await takeGroupScript.run(
    redis,
    redis.keys.groupKeys(group),
    { waiting: JSON.stringify(waiting) },
  );
  if (plan === '') return undefined;
  await unlistClosedGroup(redis, group);
  // The group needs no more completion checks, so remove it from the `joins` set. A trigger normally does this, but
  // this n8n installation may have no trigger.
  if (installation) await redis.ask((client) => client.zrem(redis.keys.joins(installation), group));
  return { ...(JSON.parse(plan) as JoinSpec), ...(abandoned && { isAbandoned: true }) };
}

const takeGroupScript = luaScript(__dirname, 'takeGroup', {
  keys: GROUP_KEYS,
  args: { waiting: lua.text },
  reply: lua.reply<[joinSpec: string, installation?: string, abandoned?: '1']>(),
});
