import { currentTime } from '../core/time';
import { GROUP_TTL_MS } from '../domain/groups';
import type { RunHost, WaitingExecution } from '../domain/host';
import { installationId } from '../groups/continuation';
import type { RedisClient } from '../redis/client';
import { type DueSetOptions, scheduleCheckScript } from '../redis/dueSet';
import { abandonGroups } from './cancelSwarm';

/*
 * n8n tells nobody when a user stops a suspended execution. So the triggers of an installation poll its records of the
 * executions that wait for groups, and cancel the groups of a stopped one.
 */

const MIN_POLL_MS = 2000;
/** Half of the minute within which a stop takes effect. Each poll loads a whole execution from n8n's database. */
const MAX_POLL_MS = 30_000;
/** The interval is this share of the group's age. */
const BACKOFF_FACTOR = 0.5;

/** @param groups all open groups of the execution, beginning with the one that it waits for */
export async function watchForStoppedExecution(
  redis: RedisClient,
  installation: string,
  groups: readonly string[],
): Promise<void> {
  const set = redis.keys.suspended(installationId(installation));
  const member = JSON.stringify(groups);
  await redis.run(scheduleCheckScript, [set], [member, MIN_POLL_MS, 1, GROUP_TTL_MS, '']);
}

/** Handles the members that `watchForStoppedExecution` adds. */
export function stoppedExecutionCheck(
  redis: RedisClient,
  host: Pick<RunHost, 'wasStopped'>,
): DueSetOptions['handle'] {
  return async (member) => {
    const groups = JSON.parse(member) as [string, ...string[]];
    const [base = ''] = redis.keys.group(groups[0]);
    const [state, waiting, due, ttl] = await redis.ask((client) =>
      client.hmget(base, 'state', 'waiting', 'due', 'ttl'),
    );
    const leftMs = Number(due) - currentTime();
    // A stopped execution never takes its group, and its other groups may still be open.
    const mayHaveWork = state === 'open' || (groups.length > 1 && leftMs > 0);
    if (!waiting || !mayHaveWork) return undefined;
    const ageMs = Number(ttl) - GROUP_TTL_MS - leftMs;
    const pollMs = Math.round(Math.min(Math.max(ageMs * BACKOFF_FACTOR, MIN_POLL_MS), MAX_POLL_MS));
    // n8n's database may be unavailable.
    const wasStopped = await host
      .wasStopped?.(JSON.parse(waiting) as WaitingExecution)
      .catch(() => false);
    // The execution belongs to another installation with the same ID, which must not miss its turn.
    if (wasStopped === undefined) return { declineMs: pollMs };
    if (!wasStopped) return pollMs;
    await abandonGroups(redis, groups, { stop: true });
    return undefined;
  };
}
