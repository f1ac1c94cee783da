import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type ExecutionRecord,
  flowContextOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import { flowIn, recordOf, runsIn } from '../n8nInternals/runData/nodeRuns';
import { runningNode } from '../n8nInternals/runningExecution/workflowNodes';

/** The keys under which the run counts are stored in n8n's flow context, which survives a Wait node. */
const METERED_RUNS = 'agentSwarmMeteredRuns';
const REPORTED_RUNS = 'agentSwarmReportedRuns';
const UNKNOWN_HOSTS = 'agentSwarmUnknownHosts';

const KEPT_NODES = 'agentSwarmKeptNodes';

/** Run counts by node name. */
type Counts = Record<string, number>;

const countsOf = (context: object, name: string): Counts =>
  ((flowContextOf(context) ?? {})[name] ??= {}) as Counts;

function recordedRuns(context: object, node: string): number {
  const record = recordOf(context);
  return record ? runsIn(record, node).length : 0;
}

/**
 * Adds one to the node's count of metered runs. Unmetered runs are detected later by comparing this count with the
 * number of runs that n8n recorded. So call this function whenever n8n records a run: once per node or tool invocation,
 * chat model request or embeddings call.
 *
 * @param name the node's name. Pass it if known, because `getNode` makes a deep copy.
 */
export function markMetered(
  context: Pick<IExecuteFunctions, 'getNode'>,
  name = context.getNode().name,
): void {
  const counts = countsOf(context, METERED_RUNS);
  // With Retry On Fail, every attempt calls this function, but n8n records only one run. Counting every attempt would
  // hide a later unmetered run. So never count more runs than n8n has recorded, plus the current run.
  const most = runningNode(context)?.name === name ? recordedRuns(context, name) + 1 : Infinity;
  counts[name] = Math.min((counts[name] ?? 0) + 1, most);
}

/**
 * Records that the workflow itself has reported a node's LLM usage. The report covers all of the node's runs so far.
 */
export function markMeteredByName(context: object, node: string): void {
  countsOf(context, REPORTED_RUNS)[node] = recordedRuns(context, node);
  // Restart the count of automatically metered runs, which covers only the runs since the workflow last reported usage
  // itself.
  countsOf(context, METERED_RUNS)[node] = 0;
}

/** Notes the nodes whose runs an earlier attempt has already metered, or listed as unmetered. */
export function markKept(context: object, nodes: readonly string[]): void {
  for (const node of nodes) countsOf(context, KEPT_NODES)[node] = 1;
}

export const isKeptNode = (context: object, node: string): boolean =>
  Object.hasOwn(flowContextOf(context)?.[KEPT_NODES] ?? {}, node);

export const wasReported = (context: object, node: string): boolean =>
  Object.hasOwn(countsOf(context, REPORTED_RUNS), node);

/** Records that the node has sent an LLM request to a host that is not known as a provider. */
export function markUnknownHost(context: Pick<IExecuteFunctions, 'getNode'>): void {
  countsOf(context, UNKNOWN_HOSTS)[context.getNode().name] = 1;
}

export const hasCalledUnknownHost = (record: ExecutionRecord, node: string): boolean =>
  Object.hasOwn(flowIn(record)[UNKNOWN_HOSTS] ?? {}, node);

/**
 * Returns how many runs of a node are accounted for: the workflow reported usage for the first `reported` runs, and
 * `metered` of the later runs were metered automatically.
 */
export function coverageIn(
  record: ExecutionRecord,
  node: string,
): Record<'reported' | 'metered', number> {
  const count = (name: string) => (flowIn(record)[name] as Counts | undefined)?.[node] ?? 0;
  return { reported: count(REPORTED_RUNS), metered: count(METERED_RUNS) };
}
