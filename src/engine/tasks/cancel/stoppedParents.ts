import { backoffByAge } from '../../../base/core/backoff';
import { currentTime } from '../../../base/core/time';
import { GROUP_TTL_MS } from '../../../base/domain/groups';
import type { RunHost } from '../../../base/domain/host';
import type { RedisClient } from '../../../base/redis/client';
import { type DueSetOptions, scheduleCheckScript } from '../../../base/redis/dueSet';
import { readGroupRecord } from '../../../base/redis/groupRecord';
import { installationId } from '../../groups/continuation';
import { abandonGroups } from './cancelSwarm';

/*
 * A suspended execution may be waiting for groups of child tasks. If a user stops the execution, those groups must be
 * cancelled. n8n emits no event in that case, so the triggers poll n8n's database to find stopped executions.
 */

/** The longest poll interval lets a stopped execution be noticed within a minute. */
const POLL = { share: 0.5, minMs: 2000, maxMs: 30_000 };

/**
 * Registers a suspended execution for polling, so that its fan-out groups are cancelled if a user stops it.
 *
 * @param groups the IDs of all the execution's open groups, starting with the group that it is waiting for
 */
export async function watchForStoppedExecution(
  redis: RedisClient,
  installation: string,
  groups: readonly string[],
): Promise<void> {
  const set = redis.keys.suspended(installationId(installation));
  const member = JSON.stringify(groups);
  const check = { member, delayMs: POLL.minMs, keepsDueTime: true, ttlMs: GROUP_TTL_MS };
  await scheduleCheckScript.run(redis, { set }, check);
}

/** Returns the `DueSet` handler that polls an execution registered by `watchForStoppedExecution`. */
export function stoppedExecutionCheck(
  redis: RedisClient,
  host: Pick<RunHost, 'wasStopped'>,
): DueSetOptions['handle'] {
  return async (member) => {
    const groups = JSON.parse(member) as [string, ...string[]];
    const record = await readGroupRecord(
      redis,
      groups[0],
      'state',
      'waiting',
      'openedAt',
      'deadline',
    );
    const { state, waiting, openedAt = 0, deadline = 0 } = record;
    const now = currentTime();
    // An execution can have several fan-out groups, and `state` describes only the first. Keep polling after that group
    // closes, because the others must still be cancelled if a user stops the execution.
    const mayHaveWork = state === 'open' || (groups.length > 1 && deadline > now);
    if (!waiting || !mayHaveWork) return undefined;
    const pollMs = backoffByAge(now - openedAt, POLL);
    // If n8n's database is unavailable, assume that the execution was not stopped, and poll again.
    const wasStopped = await host.wasStopped?.(waiting).catch(() => false);
    // Undefined means that the execution may belong to another n8n installation that shares this installation's ID.
    // Decline to handle it, so that the other installation polls it instead.
    if (wasStopped === undefined) return { declineMs: pollMs };
    if (!wasStopped) return pollMs;
    await abandonGroups(redis, groups, { stop: true });
    return undefined;
  };
}
