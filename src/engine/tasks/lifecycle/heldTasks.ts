import { chunksOf } from '../../../base/core/chunks';
import type { Job } from '../../../base/core/jobs';
import { memoize } from '../../../base/core/maps';
import { currentTime, DAY_MS } from '../../../base/core/time';
import type { Task } from '../../../base/domain/task';
import { claimsIn, isClaim } from '../../../base/messages/claims';
import { grantsOf } from '../../../base/messages/grants';
import { isWaitLimitId } from '../../../base/messages/waitLimit';
import { Batcher, batchWithFallback } from '../../../base/redis/batcher';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import { DueSet, scheduleCheckScript } from '../../../base/redis/dueSet';
import { readGroupRecord } from '../../../base/redis/groupRecord';
import { reserveMemory } from '../../../base/redis/memory';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { scanScores } from '../../../base/redis/sortedSets';
import { extendPayloads } from '../../payloads/payloads';
import type { QueueHolds } from '../../queues/queueHolds';
import { cancelByName } from '../cancel/cancelByName';
import { type Owner, ownerOf } from '../cancel/rule';
import type { IdWriter } from './idWriter';

/*
 * A backlog can outlast many periods of a budget, in an overflow queue that nobody reads. Redis therefore lists each held
 * task until a trigger takes it up. The list keeps alive what the task needs, which is its payloads, its record, its
 * place in line and its queue's cancellations, and it tells when to cancel a child.
 */

/** How long a task's data is kept beyond the end of its hold, for the backlog to drain. */
const MARGIN_MS = 7 * DAY_MS;
/** A task that is listed for this long counts as lost, for example in a purge. */
const MAX_AGE_MS = 365 * DAY_MS;
/** A child is canceled this long after its group's deadline, so that the group closes first, by its deadline. */
const CLOSING_MS = 2000;
/** The approximate Redis memory that one held task uses. */
const BYTES_PER_TASK = 600;
const PAGE = 200;

/** A member of the list, as JSON. All deliveries of a task yield the same text. */
interface Held extends Owner {
  readonly key: string;
  readonly content: string;
  readonly claims: readonly string[];
  readonly group: string | undefined;
}

interface Change {
  readonly action: 'add' | 'renew' | 'remove';
  readonly held: Held;
}

function heldOf(task: Task): Held {
  const { key, fingerprint, delivery, child, replays } = task;
  const claims = grantsOf(delivery.headers) ?? claimsIn(delivery.headers);
  return {
    key,
    content: fingerprint.slice(0, 16),
    ...ownerOf(task),
    claims: [...new Set(claims.filter(isClaim))],
    // Whoever replays a child wants it to run, even after the deadline.
    group: replays === undefined ? child?.group : undefined,
  };
}

export interface HeldTasksOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly holds: QueueHolds;
  readonly ids: IdWriter;
  readonly waitForRedis: WaitForRedis;
}

export class HeldTasks {
  /** Whether the list may have members. Until then, it costs a trigger nothing. */
  isInUse = false;
  private isFull = false;
  private readonly batcher = new Batcher<Change, undefined>(async (all) => {
    await this.options.waitForRedis(() => this.write(all));
    return [];
  });

  constructor(private readonly options: HeldTasksOptions) {}

  async load(): Promise<void> {
    const { redis, queueId, holds } = this.options;
    const found = await redis.ask((client) => client.exists(redis.keys.heldTasks(queueId)));
    this.isInUse = found === 1 || !holds.isEmpty;
  }

  add(task: Task): void {
    // The timeout message of a Wait node usually outlives its task, so it must not list the task as held.
    if (isWaitLimitId(task.messageId)) return;
    const held = heldOf(task);
    this.isInUse = true;
    this.batcher.call({ action: 'add', held }).catch(() => undefined);
    if (!this.isFull) this.options.ids.extend(task, this.ttlOf(held)).catch(() => undefined);
  }

  remove(task: Task): void {
    if (!this.isInUse || isWaitLimitId(task.messageId)) return;
    this.batcher.call({ action: 'remove', held: heldOf(task) }).catch(() => undefined);
  }

  /** Extends the data of all listed tasks that are still held. */
  async renew(): Promise<void> {
    const { redis, queueId, holds } = this.options;
    if (holds.isEmpty) return;
    const list = redis.keys.heldTasks(queueId);
    await redis.ask((client) => client.zremrangebyscore(list, '-inf', currentTime() - MAX_AGE_MS));
    for (const members of chunksOf([...(await scanScores(redis, list)).keys()], PAGE)) {
      const changes = members
        .map((member): Change => ({ action: 'renew', held: JSON.parse(member) as Held }))
        .filter(({ held }) => holds.scopesOf(held.tenant).length > 0);
      await batchWithFallback(changes, (some) => this.write(some));
    }
  }

  /** Cancels the listed children at their group's deadline, because nobody would receive their results. */
  childrenJob(leaseMs: number): Job {
    const { redis, queueId } = this.options;
    const set = redis.keys.heldChildren(queueId);
    const handle = async (member: string): Promise<undefined> => {
      const since = await redis.ask((client) =>
        client.zscore(redis.keys.heldTasks(queueId), member),
      );
      if (since === null) return;
      const { key } = JSON.parse(member) as Held;
      const query = { queueId, key, kinds: ['key'], sent: { content: undefined } } as const;
      await cancelByName(redis, query, { stop: false, by: "its group's deadline" });
    };
    const due = new DueSet({ redis, set, channel: set, ttlMs: MARGIN_MS, leaseMs, handle });
    return {
      everyMs: due.everyMs,
      subscribe: (context) => due.subscribe(context),
      run: async (context) => (this.isInUse ? await due.run(context) : Infinity),
    };
  }

  private ttlOf({ tenant }: Held): number {
    return Math.ceil(this.options.holds.leftMs(tenant)) + MARGIN_MS;
  }

  private async write(all: readonly Change[]): Promise<void> {
    const { redis, queueId } = this.options;
    const { keys } = redis;
    const tasks = all.map(({ held: { key } }) => ({
      marker: keys.tenantWait(queueId, key),
      record: keys.task(queueId, key),
      place: keys.setAside(queueId, key),
      responses: keys.answers(queueId, key),
    }));
    const changes = all.map(({ action, held }) => ({
      // List no new tasks while Redis is nearly full, because a full Redis would let no task start.
      action: action === 'add' && this.isFull ? 'renew' : action,
      member: JSON.stringify(held),
      owner: JSON.stringify({ tenant: held.tenant, client: held.client, isHeld: true }),
      ttlMs: this.ttlOf(held),
    }));
    // Nothing is awaited before this call, so that a removal cannot overtake its task's addition.
    await heldTasksScript.run(
      redis,
      { held: keys.heldTasks(queueId), ...keys.cancellations(queueId), tasks },
      { changes },
    );
    const kept = all.flatMap(({ action, held }) => (action === 'remove' ? [] : held));
    await Promise.all([
      ...kept.map((held) => extendPayloads(redis, held.claims, this.ttlOf(held))),
      this.scheduleChildren(kept),
    ]);
    const added = all.filter(({ action }) => action === 'add').length;
    if (added > 0)
      this.isFull = (await reserveMemory(redis, added * BYTES_PER_TASK)).kind === 'full';
  }

  private async scheduleChildren(all: readonly Held[]): Promise<void> {
    const { redis, queueId } = this.options;
    const set = redis.keys.heldChildren(queueId);
    const readGroup = memoize((group: string) => readGroupRecord(redis, group, 'deadline'));
    const schedule = async (held: Held) => {
      const deadline = held.group && (await readGroup(held.group)).deadline;
      if (!deadline || this.isFull) return;
      const delayMs = Math.max(0, deadline + CLOSING_MS - currentTime());
      const due = { member: JSON.stringify(held), delayMs, ttlMs: delayMs + this.ttlOf(held) };
      await scheduleCheckScript.run(redis, { set }, { ...due, keepsDueTime: true, channel: set });
    };
    await Promise.all(all.map(schedule));
  }
}

const heldTasksScript = luaScript(__dirname, 'heldTasks', {
  keys: {
    held: lua.key,
    cancellations: lua.key,
    expiries: lua.key,
    tasks: lua.list({ marker: lua.key, record: lua.key, place: lua.key, responses: lua.key }),
  },
  args: {
    changes: lua.list({
      action: lua.choice<Change['action']>(),
      member: lua.text,
      owner: lua.text,
      ttlMs: lua.number,
    }),
  },
});
