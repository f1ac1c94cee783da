import { dayIn, MAX_UNMETERED, type UnmeteredChange } from '../../../../src/internal';
import type { ExecutionRecord } from '../../n8nInternals/otherExecutions/executionRecord';
import type { ObservedExecution } from '../../n8nInternals/otherExecutions/subExecutions';
import { startItemsHandledBy } from '../../n8nInternals/runData/lastOutput';
import { coverageIn } from '../meteredRuns';
import { rootsOf } from '../workflowGraph';
import type { SavedCall } from './paidRuns';

/**
 * The key under which `UnmeteredFindings` is stored in n8n's per-execution flow context. It is set only if the workflow
 * calls a paid AI API or a sub-workflow.
 */
export const FINDINGS = 'agentSwarmUnmetered';

/** Used instead of a task key in `UnmeteredFindings.recorded` when the execution is not processing a batch of tasks. */
export const ALL = '';

/**
 * Tracks the nodes of an execution that called a paid AI API without their usage being metered. This state is stored as
 * plain data in the execution record, so it survives a Wait node.
 */
export interface UnmeteredFindings extends Pick<UnmeteredChange, 'workflow' | 'timeZone'> {
  /** For an execution with several tasks: the name of its trigger, and the key of each item's task. */
  readonly batch?: { readonly trigger: string; readonly keys: readonly string[] } | undefined;
  /**
   * The unmetered node names that this execution has written to Redis. Keyed by task key in a batch, otherwise by
   * `ALL`.
   */
  readonly recorded: Record<string, string[]>;
  /** The date under which the cost report lists the unmetered nodes. */
  day?: string;
  /**
   * The nodes that could make unmetered AI requests after the execution resumes. Set only while the execution is
   * suspended.
   */
  ahead?: string[];
  /** Maps the name of each node that called a sub-workflow to the unmetered nodes found in that sub-workflow. */
  readonly calls: Record<string, Calls>;
}

/** Notes that an earlier attempt has listed a node, so that the next comparison removes it from the task's list. */
export function assumeListed(flow: Readonly<Record<string, unknown>> = {}, name: string): void {
  const { recorded } = (flow[FINDINGS] ?? {}) as Partial<UnmeteredFindings>;
  if (recorded) recorded[ALL] = [...new Set([...(recorded[ALL] ?? []), name])];
}

/** The unmetered nodes found in the sub-workflows that one node has called. */
export interface Calls {
  /** How many runs of the calling node have been inspected. */
  runs: number;
  /**
   * The unmetered nodes found in finished sub-workflows. The key is the unmetered node's name. The value says when it
   * was last seen, as a run number of the calling node.
   */
  readonly names: Record<string, number>;
  /** Sub-workflows that were suspended, whose remaining runs must be read from n8n's database. */
  unread: SavedCall[];
}

export const callsOf = ({ calls }: UnmeteredFindings, caller: string): Calls =>
  (calls[caller] ??= { runs: 0, names: {}, unread: [] });

export function addNames(calls: Calls, names: readonly string[], run: number): void {
  for (const name of names) calls.names[name] = run;
}

/**
 * Returns the names of the unmetered nodes in the sub-workflows that the `caller` node ran. Skips any sub-workflow call
 * whose cost was later reported with the Report Usage operation.
 */
export function namesBelow(
  findings: UnmeteredFindings,
  record: ExecutionRecord,
  caller: string,
): string[] {
  const { names, unread } = callsOf(findings, caller);
  const { reported } = coverageIn(record, caller);
  return [
    ...Object.keys(names).filter((name) => Number(names[name]) > reported),
    ...unread.flatMap((call) => call.names ?? []),
  ];
}

/**
 * A node that caused unmetered AI requests. `names` is what the task's usage report will list. Normally that is the
 * node's own name. If the node called a sub-workflow, `names` lists the sub-workflow's unmetered nodes.
 */
export interface Found {
  readonly node: string;
  readonly names: readonly string[];
}

/**
 * Redis stores a list of unmetered nodes for each task. This function compares each list with `found`, and returns the
 * names to add and remove. It also updates `findings.recorded`, so the caller must write the changes to Redis.
 *
 * @param namesAll applies if we do not know yet which tasks of a batch used a node. If true, every task lists the node.
 * @returns the changes, with the same keys as `findings.recorded`
 */
export function changesTo(
  findings: UnmeteredFindings,
  { workflow, record }: ObservedExecution,
  found: readonly Found[],
  namesAll: boolean,
): Map<string, UnmeteredChange> {
  const { batch, recorded, timeZone } = findings;
  const traced = found.map(({ node, names }) => ({
    names,
    items: batch && startItemsHandledBy(record, batch.trigger, rootsOf(workflow, node)),
  }));
  const changes = new Map<string, UnmeteredChange>();
  for (const [at, key] of (batch?.keys ?? [ALL]).entries()) {
    const before = recorded[key] ?? [];
    const own = traced.flatMap(({ names, items }) => {
      if (items) return items.has(at) ? names : [];
      return !batch || namesAll ? names : names.filter((name) => before.includes(name));
    });
    const names = [...new Set(own)].sort().slice(0, MAX_UNMETERED);
    const added = names.filter((name) => !before.includes(name));
    const removed = before.filter((name) => !names.includes(name));
    if (added.length + removed.length === 0) continue;
    recorded[key] = names;
    findings.day ??= dayIn(timeZone);
    changes.set(key, { added, removed, workflow: findings.workflow, timeZone, day: findings.day });
  }
  return changes;
}
