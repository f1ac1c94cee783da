import { readJoinKey } from '../../base/domain/groups';
import type { RedisClient } from '../../base/redis/client';
import { readChildren, type Scope, type SwarmChild } from './children';
import { type GroupHead, type Position, readGroup, type SwarmGroup } from './group';
import type { SwarmTaskState } from './states';

/** Limits on how much of one swarm is read from Redis. */
export interface Limits {
  readonly groups: number;
  /** Maximum number of unfinished and dead-lettered children whose task records are read. */
  readonly children: number;
}

export interface Ledger {
  /** The IDs of the swarm's groups, oldest first. */
  readonly groups: readonly string[];
  readonly hasMoreGroups: boolean;
  /** The swarm's total cost, in billionths of a dollar. */
  readonly cost: number;
}

/** Reads a swarm's group list and total cost, as written by `indexGroup.lua` and `updateSwarm.lua`. */
export async function readLedger(redis: RedisClient, swarm: string): Promise<Ledger> {
  const stored = await redis.ask((client) => client.hgetall(redis.keys.swarm(swarm)));
  const groups = Object.keys(stored)
    .filter((field) => field.startsWith('group:'))
    .sort((one, other) => Number(stored[one]) - Number(stored[other]))
    .map((field) => field.slice('group:'.length));
  const cost = Number(stored.cost ?? 0) + Number(stored.root_cost ?? 0);
  return { groups, hasMoreGroups: 'has_more_groups' in stored, cost };
}

/** Identifies a child within its swarm. */
export const idOf = ({ nonce }: Pick<Position, 'nonce'>, index: number): string =>
  `${nonce}.${index}`;

export const groupsIn = (childGroups = ''): string[] => childGroups.split(',').filter(Boolean);

/**
 * Holds the loaded groups and children of a swarm.
 *
 * The swarm's `Ledger` normally lists its groups. But the ledger can expire, and it omits groups from version 1.1 or
 * earlier. Unlisted groups are found by following the links between groups and tasks.
 *
 * @compat 1.1.0 data
 */
export class SwarmTree {
  /** True if a read limit was reached, so groups may be missing. */
  isPartial = false;
  /** Whether any of the swarm's groups has expired from Redis. */
  hasExpiredGroups = false;
  private readonly byId = new Map<string, SwarmGroup>();
  private readonly requested = new Set<string>();
  private readonly byOuter = new Map<string, SwarmGroup[]>();
  private readonly children = new Map<string, SwarmChild>();

  constructor(
    private readonly scope: Scope,
    private readonly limits: Limits,
  ) {}

  /** The loaded groups, oldest first. */
  get groups(): SwarmGroup[] {
    return [...this.byId.values()].sort(byAge);
  }

  /** The groups that the root fanned out, plus any group whose parent group has expired. */
  get topGroups(): SwarmGroup[] {
    return this.groups.filter(({ outer }) => !outer || !this.group(outer));
  }

  get knownChildren(): SwarmChild[] {
    return [...this.children.values()];
  }

  group({ group, nonce }: Omit<Position, 'index'>): SwarmGroup | undefined {
    const found = this.byId.get(group);
    return found?.nonce === nonce ? found : undefined;
  }

  subgroups(group: GroupHead, index: number): readonly SwarmGroup[] {
    return this.byOuter.get(idOf(group, index)) ?? [];
  }

  child(group: GroupHead, index: number): SwarmChild | undefined {
    return this.children.get(idOf(group, index));
  }

  /**
   * Loads groups and their ancestor groups.
   *
   * @param belongs returns false for an unrelated group that has reused one of the IDs
   */
  async add(
    ids: readonly string[],
    belongs: (group: GroupHead) => boolean = () => true,
  ): Promise<void> {
    const wanted = [...new Set(ids)].filter((id) => !this.requested.has(id));
    const allowed = wanted.slice(0, Math.max(0, this.limits.groups - this.requested.size));
    this.isPartial ||= allowed.length < wanted.length;
    for (const id of allowed) this.requested.add(id);
    const read = await Promise.all(allowed.map((id) => readGroup(this.scope.redis, id)));
    const groups = read.flatMap((group) => (group && belongs(group) ? group : []));
    this.hasExpiredGroups ||= groups.length < read.length;
    for (const group of groups) {
      this.byId.set(group.group, group);
      if (!group.outer) continue;
      const outer = idOf(group.outer, group.outer.index);
      this.byOuter.set(outer, [...(this.byOuter.get(outer) ?? []), group].sort(byAge));
    }
    const above = groups.flatMap(
      ({ outer, parentKey = '' }) => outer ?? readJoinKey(parentKey) ?? [],
    );
    if (above.length === 0) return;
    const nonces = new Set(above.map(({ nonce }) => nonce));
    await this.add(
      above.map(({ group }) => group),
      ({ nonce }) => nonces.has(nonce),
    );
  }

  /** Loads the children at these positions, skipping those that are already loaded. */
  async load(positions: readonly (readonly [SwarmGroup, number])[]): Promise<SwarmChild[]> {
    const wanted = new Map<SwarmGroup, Set<number>>();
    for (const [group, index] of positions) {
      if (!this.child(group, index))
        wanted.set(group, (wanted.get(group) ?? new Set<number>()).add(index));
    }
    const reads = [...wanted].map(([group, indexes]) =>
      readChildren(this.scope, group, [...indexes]),
    );
    const children = (await Promise.all(reads)).flat();
    for (const child of children) {
      const { group, index } = child;
      this.children.set(idOf(group, index), child);
      const state = group.states[index];
      // Show a child as `waiting` if it has an open subgroup. The child's task record is not reliable here. It may have
      // expired. It may also still say `running`, because Run in Parallel can wait without suspending the execution.
      const isAwaited = ({ join, closedBy }: GroupHead) =>
        !closedBy && (state === 'unfinished' || (state === 'running' && !join));
      if (this.subgroups(group, index).some(isAwaited)) {
        group.states[index] = 'waiting';
      }
    }
    return children;
  }

  /**
   * Loads the task records of unfinished and dead-lettered children, whose exact state the group does not store.
   *
   * @param isListed whether the swarm's `Ledger` lists its groups. If not, successful children are loaded too, to find
   *   their subgroups
   */
  async inspect(isListed: boolean): Promise<void> {
    const order: SwarmTaskState[] = ['unfinished', 'dead_lettered'];
    if (!isListed) order.push('done');
    for (let known = 0; known < this.byId.size;) {
      known = this.byId.size;
      const wanted = order
        .flatMap((state) => this.positionsIn(state))
        .filter((one) => !this.child(...one));
      const allowed = wanted.slice(0, Math.max(0, this.limits.children - this.children.size));
      this.isPartial ||= !isListed && allowed.length < wanted.length;
      const tasks = (await this.load(allowed)).flatMap((child) => child.tasks);
      await this.addFannedOut(tasks.flatMap(({ record }) => groupsIn(record.childGroups)));
    }
  }

  /**
   * Loads groups listed in task records, without setting `hasExpiredGroups`. A task lists a group before registering
   * it, so a missing group has not necessarily expired.
   */
  async addFannedOut(ids: readonly string[]): Promise<void> {
    const { hasExpiredGroups } = this;
    await this.add(ids);
    this.hasExpiredGroups = hasExpiredGroups;
  }

  positionsIn(state: SwarmTaskState): [SwarmGroup, number][] {
    const positions: [SwarmGroup, number][] = [];
    for (const group of this.groups) {
      group.states.forEach((own, index) => own === state && positions.push([group, index]));
    }
    return positions;
  }
}

const byAge = (one: GroupHead, other: GroupHead): number => one.openedAt - other.openedAt;
