import { parseMembership } from '../../../base/domain/groups';
import { HEADER } from '../../../base/domain/names';
import type { WithRedis } from '../../../base/redis/client';
import type { DeadLetter, DeadLetterSummary } from '../../../engine/deadLetters/deadLetter';
import { isResultWanted } from '../../../engine/groups/reopen';
import { type Position, positionOfKey } from '../../../operations/swarmTree/group';

/** The dead letter of a subtask. */
export interface DeadSubtask extends Position {
  readonly id: string;
}

/** Picks the subtasks. A dead letter that is too large for the index has no headers, and is recognised by its key. */
export const subtasksAmong = (
  deadLetters: readonly (DeadLetterSummary | DeadLetter)[],
): DeadSubtask[] =>
  deadLetters.flatMap((one) => {
    const header = 'headers' in one ? one.headers[HEADER.child] : undefined;
    const position = parseMembership(header) ?? positionOfKey(one.key ?? '');
    return position ? { ...position, id: one.id } : [];
  });

/** Returns the IDs of the dead letters whose parent would not get the result of a replay. */
export async function readTooLate(
  withRedis: WithRedis,
  subtasks: readonly DeadSubtask[],
): Promise<ReadonlySet<string>> {
  if (subtasks.length === 0) return new Set();
  const awaited = await withRedis((redis) =>
    Promise.all(subtasks.map((subtask) => isResultWanted(redis, subtask))),
  );
  return new Set(subtasks.filter((_, at) => !awaited[at]).map(({ id }) => id));
}
