import { UnavailableError } from '../../base/core/errors';
import { byteSize } from '../../base/core/format';
import { MINUTE_MS } from '../../base/core/time';
import type { GroupName } from '../../base/domain/groups';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { reserveMemory } from '../../base/redis/memory';
import { luaScript } from '../../base/redis/script';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { lua } from '../../base/redis/scriptTypes';
import type { Prepared } from '../dispatch/sendTask';

/*
 * A group that `waitsForMemory` never loses a paid result for lack of memory. While Redis is nearly full, its children
 * do not start, and those that have started store their results beyond the usual limit. Waiting may free nothing, so
 * the unstarted children are canceled after a while, and the parent gets the results so far.
 */

export const MAX_MEMORY_WAIT_MS = 10 * MINUTE_MS;

/** The fraction of Redis's memory up to which such a group is registered. At 100 %, no task could start or end. */
const REGISTERED_SHARE = 0.95;
/** What a group stores for an unpublished child besides its body, in bytes (measured). */
const CHILD_BYTES = 1400;

/** @throws UnavailableError `blocked` if registering these children would fill Redis */
export async function requireRoom(
  redis: RedisClient,
  children: readonly Prepared[],
): Promise<void> {
  const bytes = children.reduce((sum, { body }) => sum + body.length + CHILD_BYTES, 0);
  const memory = bytes > 0 && (await reserveMemory(redis, bytes, REGISTERED_SHARE));
  if (!memory || memory.kind === 'reserved') return;
  throw new UnavailableError(
    'blocked',
    `No task was sent: they need ${byteSize(bytes)}, and Redis uses ${byteSize(memory.used)} of ${byteSize(memory.limit)} (${memory.limitName}).`,
    'Give Redis more memory, or send fewer tasks at a time.',
  );
}

/** Returns whether a child that has not begun must wait. Call this only while Redis is nearly full. */
export async function waitsForMemory(
  redis: RedisClient,
  { group, nonce }: GroupName,
): Promise<boolean> {
  const args = { nonce, limitMs: MAX_MEMORY_WAIT_MS };
  return (await waitForMemoryScript.run(redis, redis.keys.groupKeys(group), args)) === 1;
}

/** Returns whether the result of a group's child is stored however full Redis is. */
export async function keepsEveryResult(
  redis: RedisClient,
  { group, nonce }: GroupName,
): Promise<boolean> {
  const record = await readGroupRecord(redis, group, 'nonce', 'waitsForMemory');
  return record.waitsForMemory && record.nonce === nonce;
}

const waitForMemoryScript = luaScript(__dirname, 'waitForMemory', {
  keys: GROUP_KEYS,
  args: { nonce: lua.text, limitMs: lua.number },
  reply: lua.reply<0 | 1>(),
});
