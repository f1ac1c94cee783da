import type { ITriggerFunctions } from 'n8n-workflow';

import { dayIn, MAX_UNMETERED, type UnmeteredChange } from '../../../src';
import type { ExecutionRecord } from '../../internals/executionRecord';
import { flowIn, graphOf, runsIn } from '../../internals/nodeRuns';
import { readExecution } from '../../internals/subExecutions';
import { coverageIn } from '../meteredRuns';
import { METERING_PLAN } from '../meteringPlan';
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

/** What is known of the unmetered nodes of an execution. It is plain data in the record, so it survives a Wait node. */
export interface Findings extends Pick<UnmeteredChange, 'workflow' | 'timeZone'> {
  /** The names that this execution has added in Redis, and the date of the cost report that has them. */
  recorded: string[];
  day?: string;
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

/** What Redis must be told so that it has these names, after which they count as recorded. Undefined for nothing. */
export function changeTo(findings: Findings, all: readonly string[]): UnmeteredChange | undefined {
  const { recorded, workflow, timeZone } = findings;
  const names = [...new Set(all)].sort().slice(0, MAX_UNMETERED);
  const added = names.filter((name) => !recorded.includes(name));
  const removed = recorded.filter((name) => !names.includes(name));
  if (added.length + removed.length === 0) return undefined;
  findings.recorded = names;
  return { added, removed, workflow, timeZone, day: (findings.day ??= dayIn(timeZone)) };
}

/** For the consumer: what ran unmetered after a Wait node, by the saved record of an execution that has ended. */
export async function readUnmeteredAfterWait(
  context: ITriggerFunctions,
  execution: string,
  record: ExecutionRecord,
): Promise<UnmeteredChange | undefined> {
  const findings = flowIn(record)[FINDINGS] as Findings | undefined;
  if (!findings) return undefined;
  // The workflow may have been edited while the execution waited.
  const nodes = paidNodesOf((await readExecution(execution))?.workflow ?? graphOf(context));
  await readUnobserved(findings, record, nodes);
  return changeTo(findings, [
    ...unmeteredIn(record, nodes).map((name) => labelOf(name)),
    ...Object.keys(findings.calls).flatMap((caller) => namesBelow(findings, record, caller)),
  ]);
}
