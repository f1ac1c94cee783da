import type { Job } from '../../../base/core/jobs';
import { memoize } from '../../../base/core/maps';
import { currentTime, DAY_MS, MINUTE_MS } from '../../../base/core/time';
import type { GroupMembership } from '../../../base/domain/groups';
import type { RedisClient } from '../../../base/redis/client';
import { DueSet, scheduleCheckScript } from '../../../base/redis/dueSet';
import { readGroupRecord } from '../../../base/redis/groupRecord';
import { type Awaiting, noteOfHold, readAwaiting } from '../../groups/holdNotes';
import { GroupProgress } from '../../groups/progress';
import { describeHold } from '../../queues/holdWording';
import { isQuota, type QueueHolds, readHoldOf } from '../../queues/queueHolds';
import { cancelByName } from '../cancel/cancelByName';

/*
 * Cancels a held child once nobody would receive its result, so that it does not run and cost money after the hold:
 *
 * - at its group's deadline, or the earlier deadline of a group above it
 * - at once if a caller waits (`failsIfHeld`), unless the hold may end in time
 *
 * Each case has its own member in `Keys.heldChildren`. For the group's own deadline, that is the member of
 * `Keys.heldTasks`, which release 1.3.0 handles too. The other member adds `child`, and 1.3.0 ignores it.
 */

/** The longest hold that a waiting caller sits out. */
const CALLER_PATIENCE_MS = 5 * MINUTE_MS;
/** A child is canceled this long after a deadline, so that the group closes first, by its deadline. */
const CLOSING_MS = 2000;
/** How often to check whether a hold that was about to end has continued. */
const RECHECK_MS = 3000;
/** The minimum TTL of the set beyond a member's due time. */
const KEEP_MS = 7 * DAY_MS;

/** Returns until when a waiting caller lets a hold last, as Unix time in ms. */
export const patienceUntil = ({ deadline }: Awaiting): number =>
  Math.min(deadline, currentTime() + CALLER_PATIENCE_MS);

interface Member {
  readonly key: string;
  readonly tenant: string;
  readonly group: string | undefined;
  readonly child?: GroupMembership;
}

export class HeldChildren {
  private readonly set: string;

  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly holds: QueueHolds,
  ) {
    this.set = redis.keys.heldChildren(queueId);
  }

  /** @param all entries of `Keys.heldTasks` */
  async cancelAtDeadline(all: readonly Member[]): Promise<void> {
    const readGroup = memoize((group: string) => readGroupRecord(this.redis, group, 'deadline'));
    const schedule = async (listed: Member) => {
      const deadline = listed.group && (await readGroup(listed.group)).deadline;
      if (deadline) await this.add(listed, deadline + CLOSING_MS);
    };
    await Promise.all(all.map(schedule));
  }

  /** Also cancels a child sooner, if a caller or an earlier deadline requires that. */
  async cancelSooner(listed: Member, child: GroupMembership, awaiting: Awaiting): Promise<void> {
    const { ownDeadline, deadline, failsIfHeld } = awaiting;
    if (failsIfHeld) await this.add({ ...listed, child }, 0);
    else if (deadline < ownDeadline) await this.add({ ...listed, child }, deadline + CLOSING_MS);
  }

  job(leaseMs: number, isInUse: () => boolean): Job {
    const { redis, set } = this;
    const handle = (member: string) => this.handle(JSON.parse(member) as Member);
    const due = new DueSet({ redis, set, channel: set, ttlMs: KEEP_MS, leaseMs, handle });
    return {
      everyMs: due.everyMs,
      subscribe: (context) => due.subscribe(context),
      run: async (context) => (isInUse() ? await due.run(context) : Infinity),
    };
  }

  private async add(member: Member, dueAt: number): Promise<void> {
    const { redis, set } = this;
    const delayMs = Math.max(0, dueAt - currentTime());
    const due = { member: JSON.stringify(member), delayMs, ttlMs: delayMs + KEEP_MS };
    await scheduleCheckScript.run(redis, { set }, { ...due, keepsDueTime: true, channel: set });
  }

  /** @returns when to check again, in ms */
  private async handle({ child, ...listed }: Member): Promise<number | undefined> {
    const { redis, queueId } = this;
    const list = redis.keys.heldTasks(queueId);
    if ((await redis.ask((client) => client.zscore(list, JSON.stringify(listed)))) === null) return;
    if (!child) return await this.cancel(listed, "its group's deadline");
    const awaiting = await readAwaiting(redis, child);
    const hold = await readHoldOf(redis, queueId, listed.tenant);
    const isOverdue = awaiting.deadline + CLOSING_MS <= currentTime();
    if (!isOverdue && !(hold && (await this.holds.lastsBeyond(hold, patienceUntil(awaiting)))))
      return RECHECK_MS;
    // Count the child here, because its message may wait in an overflow queue until the hold ends. Count it first, because
    // a trigger that drops the canceled message would count it without the reason.
    await new GroupProgress(redis, { limitMs: 0 }).count(child, {
      end: 'canceled',
      reason: hold && (isQuota(hold) ? 'quota_exceeded' : 'budget_exceeded'),
      message: hold && noteOfHold(describeHold(hold)),
    });
    return await this.cancel(
      listed,
      isOverdue ? "its swarm's deadline" : 'a hold, while a caller waited',
    );
  }

  private async cancel({ key }: Member, by: string): Promise<undefined> {
    const { redis, queueId } = this;
    const query = { queueId, key, kinds: ['key'], sent: { content: undefined } } as const;
    await cancelByName(redis, query, { stop: false, by });
  }
}
