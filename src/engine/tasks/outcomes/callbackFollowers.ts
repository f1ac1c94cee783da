import { backoffByAge } from '../../../base/core/backoff';
import type { Job } from '../../../base/core/jobs';
import { currentTime } from '../../../base/core/time';
import { readJoinKey } from '../../../base/domain/groups';
import type { TaskName } from '../../../base/domain/task';
import type { RedisClient } from '../../../base/redis/client';
import { DueSet } from '../../../base/redis/dueSet';
import { readTask } from '../../../base/redis/taskRecord';
import type { Callbacks } from '../../callbacks/callbacks';
import { GIVE_UP_MS } from '../../callbacks/retryPolicy';
import { findJoinKey } from '../../groups/children';
import { HANDED_OFF, handedOffKey } from '../../groups/handOff';
import { locateAnywhere } from '../lookup/locate';

/** A callback recipient whose task passed its work to a follow-up task. Written by `scheduleCallbacks.lua`. */
interface Follower {
  /** The callback recipient. */
  readonly to: string;
  /** Key of the follow-up task: the join task after Fan Out, or the next agent's task after Hand Off. */
  readonly successor: string;
  /** When the recipient started waiting (Unix time in ms). */
  readonly since: string;
}

const LEASE_MS = 30_000;
const POLL = { share: 0.1, minMs: 250, maxMs: 30_000 };
const NO_SUCCESSOR = 'Redis had no record of the join or the handed-off task for three days';

/**
 * Forwards late callback URLs to follow-up tasks.
 *
 * Fan Out and Hand Off pass a task's work to a follow-up task. A client may later resubmit the original task with a new
 * callback URL. The follow-up task does not have that URL, and may be in an unknown queue. This job therefore polls
 * until the follow-up task has ended, and then registers the URL with it.
 */
export function callbackFollowersJob(
  redis: RedisClient,
  queueId: string,
  callbacks: Callbacks,
): Job {
  return new DueSet({
    redis,
    startsAtOnce: true,
    set: redis.keys.callbackFollowers(queueId),
    channel: redis.keys.callbackFollowersDue(queueId),
    ttlMs: GIVE_UP_MS,
    leaseMs: LEASE_MS,
    async handle(entry, signal) {
      const { to, successor, since } = JSON.parse(entry) as Follower;
      const task = await findSuccessor(redis, successor);
      if (task?.hasEnded && (await callbacks.register(task, task.fingerprint, [to], signal))) {
        return undefined;
      }
      const ageMs = currentTime() - Number(since);
      if (ageMs < GIVE_UP_MS || task || (await hasGroup(redis, successor))) {
        return backoffByAge(ageMs, POLL);
      }
      await callbacks.giveUp(to, 'expired', NO_SUCCESSOR, signal);
      return undefined;
    },
  });
}

/**
 * Computes the key of the follow-up task that Fan Out or Hand Off created. Version 1.1 did not store that key.
 *
 * @compat 1.1.0 data
 */
export async function deriveSuccessorKey(
  redis: RedisClient,
  task: TaskName,
  delegatedTo: string,
  firstSeen: string,
): Promise<string> {
  if (delegatedTo === HANDED_OFF) return handedOffKey(task, firstSeen);
  return await findJoinKey(redis, delegatedTo);
}

/** Finds the task with this key in any queue. A chat message resolves to the task that answers it. */
async function findSuccessor(
  redis: RedisClient,
  key: string,
): Promise<(TaskName & { readonly fingerprint: string; readonly hasEnded: boolean }) | undefined> {
  const [found] = await locateAnywhere(redis, key);
  if (!found) return undefined;
  const task = { queueId: found.queueId, key: ('run' in found && found.run) || key };
  const record = await readTask(redis, task, 'endedAt', 'fingerprint', 'isWithdrawn');
  const { endedAt, fingerprint = '', isWithdrawn } = record;
  return { ...task, fingerprint, hasEnded: endedAt !== undefined && !isWithdrawn };
}

/** Returns whether `key` is the join of an existing group. A join has no task record until its group has closed. */
async function hasGroup(redis: RedisClient, key: string): Promise<boolean> {
  const name = readJoinKey(key);
  return name !== undefined && (await findJoinKey(redis, name.group)) === key;
}
