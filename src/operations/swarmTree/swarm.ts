import { DOLLAR, type UsageReport } from '../../base/domain/usage';
import { readTask } from '../../base/redis/taskRecord';
import { MAX_LISTED_GROUPS } from '../../engine/groups/swarmIndex';
import { isRequeued } from '../../engine/tasks/records/status';
import { findTasks, isJoin, readSwarmTask, type Scope, type SwarmTask } from './children';
import { isInVhost, readGroupHead, type SwarmGroup } from './group';
import { rootOf } from './names';
import { isFinished, type SwarmProgress, progressOf, type SwarmTaskState } from './states';
import { groupsIn, type Limits, readLedger, SwarmTree } from './tree';
import { mostComplete, sumUsage, usageOfGroup } from './usage';

/**
 * The overall state of a swarm.
 *
 * - `running`: a top-level group is open.
 * - `finishing`: all top-level groups have closed, but the root, a join or a child has not ended.
 * - `partial`: the swarm has ended, but some tasks failed and their results are missing.
 */
export type SwarmState =
  'running' | 'finishing' | 'done' | 'partial' | 'timed_out' | 'failed' | 'canceled';

/** A root task or execution with everything that it has fanned out. Timestamps are Unix time in ms. */
export interface Swarm {
  readonly tree: SwarmTree;
  /** The first and the latest top-level group. Dashboard links identify the swarm by the ID of `first`. */
  readonly first: SwarmGroup;
  readonly last: SwarmGroup;
  /** The root task. Undefined if an execution without a task started the swarm, or if the task record has expired. */
  readonly root: SwarmTask | undefined;
  /** The join task of each closed top-level group. */
  readonly joins: ReadonlyMap<SwarmGroup, SwarmTask>;
  readonly state: SwarmState;
  /** Counts of the children at all depths, by state. */
  readonly progress: SwarmProgress;
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  readonly usage: UsageReport | undefined;
  /** True if `usage` has the swarm's full cost, but its request and token counts are incomplete. */
  readonly lacksRequests: boolean;
}

/**
 * The maximum numbers of groups and children to load for a swarm's detail page. The 50 extra groups leave room for the
 * requested group and its ancestors, in case the swarm's stored group list omits them.
 */
export const PAGE_LIMITS: Limits = { groups: MAX_LISTED_GROUPS + 50, children: 2000 };
export const SUMMARY_LIMITS: Limits = { groups: 200, children: 100 };

/**
 * Reads a swarm. The task records of queued and successful children are normally not loaded.
 *
 * @param id the ID of any group in the swarm
 * @returns undefined if that group does not exist in this virtual host
 */
export async function readSwarm(
  scope: Scope,
  id: string,
  limits = PAGE_LIMITS,
): Promise<Swarm | undefined> {
  const head = await readGroupHead(scope.redis, id);
  if (!head || !isInVhost(head, scope.vhost)) return undefined;
  const swarmId = head.lineage?.swarm;
  const ledger = swarmId === undefined ? undefined : await readLedger(scope.redis, swarmId);
  const listed = ledger?.groups ?? [];
  const tree = new SwarmTree(scope, limits);
  tree.isPartial = ledger?.hasMoreGroups ?? false;
  await tree.add([id]);
  // The tree loads a limited number of groups, so load the important ones first: the oldest group, which identifies the
  // swarm, and the ten newest groups, which determine its state.
  const ends = [...listed.slice(0, 1), ...listed.toReversed().slice(0, 10)];
  for (const ids of [ends, listed])
    await tree.add(ids, ({ lineage }) => lineage?.swarm === swarmId);
  const [top] = tree.topGroups;
  if (!top) return undefined;
  const root = await readRoot(scope, top);
  await tree.addFannedOut(groupsIn(root?.record.childGroups));
  const joins = await readJoins(scope, tree);
  await tree.inspect(listed.length > 0 && top.lineage !== undefined);

  const { groups, topGroups } = tree;
  const ofRoot = topGroups.filter(({ outer }) => !outer);
  const [first = top] = ofRoot;
  const parts = {
    tree,
    first,
    last: ofRoot.at(-1) ?? top,
    root,
    joins,
    progress: progressOf(groups),
  };
  const state = stateOf(parts);
  const records = [root, ...joins.values()].flatMap((task) => task?.record ?? []);
  const times = [
    ...groups.flatMap(({ closedAt, lateAt, continuedAt }) => [closedAt, lateAt, continuedAt]),
    ...records.map(({ endedAt }) => endedAt),
  ];
  const sum = sumUsage([
    ...records.map(({ usage }) => usage),
    ...topGroups.map((group) => usageOfGroup(tree, group)),
  ]);
  return {
    ...parts,
    state,
    startedAt: Math.min(
      top.openedAt,
      root?.record.firstSeenAt ?? first.about.startedAt ?? Infinity,
    ),
    endedAt:
      state === 'running' || state === 'finishing'
        ? undefined
        : Math.max(...times.map((time) => time ?? 0)),
    ...withLedgerCost(mostComplete(root?.swarmUsage, sum), ledger?.cost ?? 0),
  };
}

/** Reads the swarm's root task. Returns undefined if there is none, or if a later task has reused its key. */
async function readRoot(
  scope: Scope,
  top: SwarmGroup,
): Promise<(SwarmTask & { readonly swarmUsage?: UsageReport | undefined }) | undefined> {
  const name = rootOf(top);
  if (!name) {
    const found = await findTasks(scope, top.parentKey === undefined ? [] : [top.parentKey]);
    return found.find(
      (task) => !isJoin(task) && groupsIn(task.record.childGroups).includes(top.group),
    );
  }
  const [task, { swarm, swarmUsage }] = await Promise.all([
    readSwarmTask(scope.redis, name),
    readTask(scope.redis, name, 'swarm', 'swarmUsage'),
  ]);
  return swarm === top.lineage?.swarm ? { ...task, swarmUsage } : undefined;
}

/**
 * Reads the join task of each closed top-level group. If a join task fanned out again, its groups are added to `tree`.
 */
async function readJoins({ redis }: Scope, tree: SwarmTree): Promise<Swarm['joins']> {
  const joins = new Map<SwarmGroup, SwarmTask>();
  for (;;) {
    const reads = tree.topGroups.map(async (group) => {
      if (!group.join || !group.closedBy || joins.has(group)) return [];
      const task = await readSwarmTask(redis, group.join);
      joins.set(group, task);
      return groupsIn(task.record.childGroups);
    });
    const rounds = (await Promise.all(reads)).flat();
    if (rounds.length === 0) return joins;
    await tree.addFannedOut(rounds);
  }
}

/** Returns the state of a closed group's join task (the task that collects the children's results). */
export function stateOfJoin(group: SwarmGroup, { record }: SwarmTask): SwarmTaskState {
  if (record.state && !isRequeued(record)) return record.state;
  if (group.isAbandoned) return 'canceled';
  if (group.continuedAt !== undefined) return 'done';
  return group.hasDeadJoin ? 'dead_lettered' : 'queued';
}

function stateOf({
  tree,
  last,
  root,
  joins,
  progress,
}: Pick<Swarm, 'tree' | 'last' | 'root' | 'joins' | 'progress'>): SwarmState {
  if (tree.topGroups.some(({ closedBy }) => !closedBy)) return 'running';
  const states = [root?.record.state ?? 'done', ...[...joins].map((join) => stateOfJoin(...join))];
  const isCanceled =
    last.isAbandoned || last.closedBy === 'canceled' || states.includes('canceled');
  if (!states.every(isFinished) || progress.finished < progress.total) return 'finishing';
  if (isCanceled) return 'canceled';
  if (states.includes('dead_lettered') || last.closedBy === 'hopeless') return 'failed';
  if (last.closedBy === 'deadline') return 'timed_out';
  // A child that was dead-lettered when its group closed counts as failed, even if a later replay succeeded.
  const hadDeadLetter = tree.knownChildren.some(
    ({ completion }) => completion?.end === 'dead_lettered',
  );
  if (!hadDeadLetter && progress.dead_lettered + progress.unpublished + progress.too_late === 0)
    return 'done';
  return progress.done + progress.too_late === 0 ? 'failed' : 'partial';
}

/**
 * Replaces the cost in `usage` with the swarm's stored total if that is higher. This happens when `usage` lacks the
 * root's own cost: the root task's record has expired, or an execution without a task started the swarm. Only the cost
 * is replaced, because the stored total has no request or token counts.
 */
function withLedgerCost(
  usage: UsageReport | undefined,
  cost: number,
): Pick<Swarm, 'usage' | 'lacksRequests'> {
  if (cost <= Math.round((usage?.cost_usd ?? 0) * DOLLAR)) return { usage, lacksRequests: false };
  const none = { calls: 0, input_tokens: 0, cached_tokens: 0, output_tokens: 0 };
  return { usage: { ...none, ...usage, cost_usd: cost / DOLLAR }, lacksRequests: true };
}
