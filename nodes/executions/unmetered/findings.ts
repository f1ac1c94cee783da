import type { ITriggerFunctions } from 'n8n-workflow';

import { dayIn, MAX_UNMETERED, type UnmeteredChange } from '../../../src';
import type { ExecutionRecord } from '../../internals/executionRecord';
import { startItemsHandledBy } from '../../internals/lastOutput';
import { flowIn, graphOf, runsIn } from '../../internals/nodeRuns';
import { type ObservedExecution, readExecution } from '../../internals/subExecutions';
import { coverageIn } from '../meteredRuns';
import { METERING_PLAN } from '../meteringPlan';
import { rootsOf } from './paidNodes';
import {
  labelOf,
  type PaidNodes,
  paidNodesOf,
  type SavedCall,
  SavedCalls,
  unmeteredIn,
} from './paidRuns';

/** Name of the findings in the flow context. Only a workflow with paid nodes or sub-workflows has them. */
export const FINDINGS = 'agentSwarmUnmetered';

export const ALL = '';

/** What is known of the unmetered nodes of an execution. It is plain data in the record, so it survives a Wait node. */
export interface Findings extends Pick<UnmeteredChange, 'workflow' | 'timeZone'> {
  /** Of an execution with several tasks: its trigger, and the key of each item's task. */
  readonly batch?: { readonly trigger: string; readonly keys: readonly string[] } | undefined;
  /** The names that this execution has added in Redis: by task key in a batch, else under `ALL`. */
  readonly recorded: Record<string, string[]>;
  /** The date of the cost report that has them. */
  day?: string;
  /** While it is suspended: the nodes that may run unobserved when it resumes. */
  ahead?: string[];
  /** By the node that calls them. */
  readonly calls: Record<string, Calls>;
}

/** The sub-workflows of one node. */
export interface Calls {
  /** How many runs of the node are accounted for. */
  runs: number;
  /** The unmetered nodes of those that have ended, each with the number of the last run in which it was found. */
  readonly names: Record<string, number>;
  /** Those whose end must be read from n8n's database. */
  unread: SavedCall[];
}

export const callsOf = ({ calls }: Findings, caller: string): Calls =>
  (calls[caller] ??= { runs: 0, names: {}, unread: [] });

export function addNames(calls: Calls, names: readonly string[], run: number): void {
  for (const name of names) calls.names[name] = run;
}

/** The unmetered nodes in the sub-workflows of a node, unless the workflow has reported the usage of that node since. */
export function namesBelow(findings: Findings, record: ExecutionRecord, caller: string): string[] {
  const { names, unread } = callsOf(findings, caller);
  const { reported } = coverageIn(record, caller);
  return [
    ...Object.keys(names).filter((name) => Number(names[name]) > reported),
    ...unread.flatMap((call) => call.names ?? []),
  ];
}

/** Catches up on the sub-workflows that ran, or went on, while no node of this package observed the execution. */
export async function readUnobserved(
  findings: Findings,
  record: ExecutionRecord,
  { callers }: PaidNodes,
): Promise<void> {
  for (const caller of callers) {
    const saved = new SavedCalls(METERING_PLAN in flowIn(record));
    const calls = callsOf(findings, caller.name);
    const { runs: from, unread } = calls;
    const runs = runsIn(record, caller.name).length;
    const label = labelOf(caller.name);
    Object.assign(calls, { runs: Math.max(from, runs), unread: [] });
    for (const call of unread) addNames(calls, await saved.ofCall(call, label), Math.max(from, 1));
    addNames(calls, await saved.ofRuns(record, caller, from, label), runs);
  }
}

/** A node of the execution, with its name in `usage`, or those of the unmetered nodes in its sub-workflows. */
export interface Found {
  readonly node: string;
  readonly names: readonly string[];
}

/**
 * What Redis must be told so that it has these names, after which they count as recorded.
 *
 * @param namesAll whether a node of a batch that cannot be traced to its tasks yet is named in all of them
 * @returns by the keys of `recorded`
 */
export function changesTo(
  findings: Findings,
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

/** For the consumer: what ran unmetered for a task after a Wait node, by the saved record of an execution that has ended. */
export async function readUnmeteredAfterWait(
  context: ITriggerFunctions,
  execution: string,
  record: ExecutionRecord,
  taskKey: string,
): Promise<UnmeteredChange | undefined> {
  const findings = flowIn(record)[FINDINGS] as Findings | undefined;
  if (!findings) return undefined;
  // The workflow may have been edited while the execution waited.
  const workflow = (await readExecution(execution))?.workflow ?? graphOf(context);
  const nodes = paidNodesOf(workflow);
  await readUnobserved(findings, record, nodes);
  const found = [
    ...unmeteredIn(record, nodes).map((node) => ({ node, names: [labelOf(node)] })),
    ...Object.keys(findings.calls).map((node) => ({
      node,
      names: namesBelow(findings, record, node),
    })),
  ];
  return changesTo(findings, { workflow, record }, found, true).get(findings.batch ? taskKey : ALL);
}
