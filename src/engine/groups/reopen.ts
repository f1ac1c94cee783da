import type { GroupMembership } from '../../base/domain/groups';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { lua } from '../../base/redis/scriptTypes';
import { type ChildCompletion, GroupProgress } from './progress';

/*
 * Lets an open group wait for the replay of a dead-lettered child. The steps are:
 *
 * 1. Reopen the child: the group uncounts its failure. This comes first, because the group could otherwise close while
 *    the replay is queued.
 * 2. Publish the replay.
 * 3. Confirm the replay in the group. Starting the child confirms it too.
 * 4. The caller removes the dead letter.
 *
 * From step 1 on, the group ignores reports of that dead letter, which a redelivery of the failed message repeats. If
 * step 2 fails, the failure is counted again. After a crash before step 3, the dead letter is still in its queue:
 * replaying it continues, and discarding it counts the failure again.
 */

/** The dead letter of a child, or of the task that continued its work after Hand Off or Fan Out. */
export interface DeadChild {
  readonly child: GroupMembership;
  readonly deadId: string;
  /** The failure to count if the replay is abandoned. */
  readonly failure: Omit<ChildCompletion, 'end'>;
}

type Position = Omit<GroupMembership, 'depth'>;

/** Returns whether the parent would get the result if this dead-lettered child were replayed now. */
export async function isResultWanted(redis: RedisClient, child: Position): Promise<boolean> {
  return await reopen(redis, child, { isMoved: false });
}

/**
 * Publishes the replay of a child, and reopens the child first if its group is open.
 *
 * @param isMoved the replay goes to another queue than the one in which the child failed
 * @returns whether the group waits for the result
 */
export async function replayChild(
  withRedis: WithRedis,
  dead: DeadChild,
  isMoved: boolean,
  publish: () => Promise<void>,
): Promise<boolean> {
  const { child, deadId } = dead;
  let isReopened;
  try {
    isReopened = await withRedis((redis) => reopen(redis, child, { deadId, isMoved }));
    await publish();
  } catch (error) {
    // If this fails too, the child stays reopened until its dead letter is replayed or discarded, as after a crash.
    await withRedis((redis) => abandonReplay(redis, dead)).catch(() => undefined);
    throw error;
  }
  if (!isReopened) return false;
  // Ignore errors: the replay is published, and starting the child confirms it.
  await withRedis((redis) =>
    confirmReplayScript.run(redis, redis.keys.groupKeys(child.group), { ...child, deadId }),
  ).catch(() => undefined);
  return true;
}

/** Counts a child as failed again if it was reopened for this dead letter and no replay was confirmed. Idempotent. */
export async function abandonReplay(
  redis: RedisClient,
  { child, deadId, failure }: DeadChild,
): Promise<void> {
  const ended = { end: 'dead_lettered', ...failure, deadId, abandonsReplay: true } as const;
  await new GroupProgress(redis, { limitMs: 0 }).count(child, ended);
}

async function reopen(
  redis: RedisClient,
  { group, nonce, index }: Position,
  replay: { readonly deadId?: string; readonly isMoved: boolean },
): Promise<boolean> {
  const args = { nonce, index, ...replay };
  return (await reopenChildScript.run(redis, redis.keys.groupKeys(group), args)) === 1;
}

const reopenChildScript = luaScript(__dirname, 'reopenChild', {
  keys: GROUP_KEYS,
  args: { nonce: lua.text, index: lua.numeral, deadId: lua.optional(lua.text), isMoved: lua.flag },
  reply: lua.reply<0 | 1>(),
});

const confirmReplayScript = luaScript(__dirname, 'confirmReplay', {
  keys: GROUP_KEYS,
  args: { index: lua.numeral, deadId: lua.text },
});
