import type { GroupMembership, GroupName } from '../../base/domain/groups';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { lua } from '../../base/redis/scriptTypes';
import { readLineage } from '../../llm/spending/swarmLedger';

/*
 * A group notes why a child is held, because its parent cannot see the child's queue. The children above it, which wait
 * for it in turn, get a note too. All these notes are deleted when the held child is admitted.
 */

/** Who waits for the children of a group. */
export interface Awaiting {
  /** The group's ancestors that are children themselves, nearest first. */
  readonly above: readonly GroupMembership[];
  /** The group's deadline, and the earliest of this group and those above it. Unix time in ms. */
  readonly ownDeadline: number;
  readonly deadline: number;
  /** Whether any of these groups has `failsIfHeld`. */
  readonly failsIfHeld: boolean;
}

async function readAbove(redis: RedisClient, group: GroupName): Promise<GroupMembership[]> {
  const lineage = await readLineage(redis, group);
  return lineage?.ancestors.flatMap(({ child }) => child ?? []) ?? [];
}

export async function readAwaiting(redis: RedisClient, group: GroupName): Promise<Awaiting> {
  const above = await readAbove(redis, group);
  const records = await Promise.all(
    [group, ...above].map(async (name) => {
      const record = await readGroupRecord(redis, name.group, 'nonce', 'deadline', 'joinSpec');
      return record.nonce === name.nonce ? record : undefined;
    }),
  );
  return {
    above,
    ownDeadline: records[0]?.deadline ?? Infinity,
    deadline: Math.min(...records.map((record) => record?.deadline ?? Infinity)),
    failsIfHeld: records.some((record) => record?.joinSpec?.failsIfHeld),
  };
}

export const noteOfHold = (cause: string): string => `The task was held: ${cause}`;

/** @param cause a sentence that names the budget or quota */
export async function noteHold(
  redis: RedisClient,
  child: GroupMembership,
  { above }: Awaiting,
  cause: string,
): Promise<void> {
  await Promise.all([
    writeNote(redis, child, noteOfHold(cause)),
    ...above.map((ancestor) => writeNote(redis, ancestor, `A subtask was held: ${cause}`)),
  ]);
}

/** Deletes the notes of a child's ancestors. `admitChild.lua` deletes its own. */
export async function deleteNotesAbove(redis: RedisClient, child: GroupName): Promise<void> {
  const above = await readAbove(redis, child);
  await Promise.all(above.map((ancestor) => writeNote(redis, ancestor, undefined)));
}

/** Adds a child's note to its message, unless that already names what is exhausted. */
export function withHoldNote(message: string | undefined, note: string): string {
  if (message === undefined) return note;
  return message.includes(' is exhausted') ? message : `${note} ${message}`;
}

async function writeNote(redis: RedisClient, child: GroupMembership, note: string | undefined) {
  const { group, nonce, index } = child;
  await noteHoldScript.run(redis, redis.keys.groupKeys(group), { nonce, index, note });
}

const noteHoldScript = luaScript(__dirname, 'noteHold', {
  keys: GROUP_KEYS,
  args: { nonce: lua.text, index: lua.numeral, note: lua.optional(lua.text) },
});
