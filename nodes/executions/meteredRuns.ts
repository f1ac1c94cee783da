import type { IExecuteFunctions } from 'n8n-workflow';

import { type ExecutionRecord, flowContextOf } from '../internals/executionRecord';
import { flowIn, recordOf, runsIn } from '../internals/nodeRuns';
import { runningNode } from '../internals/workflowNodes';

/** Names of the counts in the flow context, which survives a Wait node. */
const METERED_RUNS = 'agentSwarmMeteredRuns';
const REPORTED_RUNS = 'agentSwarmReportedRuns';

/** By node name. */
type Counts = Record<string, number>;

const countsOf = (context: object, name: string): Counts =>
  ((flowContextOf(context) ?? {})[name] ??= {}) as Counts;

function recordedRuns(context: object, node: string): number {
  const record = recordOf(context);
  return record ? runsIn(record, node).length : 0;
}

/**
 * Records that metering has covered one run of this node, as n8n's record counts runs: an execution of a main node or a
 * tool, a request of a chat model, or a call of an embeddings model. A paid node with more runs than these ran unmetered.
 *
 * @param name of the node, if the caller knows it. `getNode` makes a deep copy
 */
export function markMetered(
  context: Pick<IExecuteFunctions, 'getNode'>,
  name = context.getNode().name,
): void {
  const counts = countsOf(context, METERED_RUNS);
  // All tries of Retry On Fail are one run. A surplus would hide an unmetered run after a Wait node.
  const most = runningNode(context)?.name === name ? recordedRuns(context, name) + 1 : Infinity;
  counts[name] = Math.min((counts[name] ?? 0) + 1, most);
}

/** Records that the workflow has reported the usage of all runs that a node of this execution has had so far. */
export function markMeteredByName(context: object, node: string): void {
  countsOf(context, REPORTED_RUNS)[node] = recordedRuns(context, node);
  // Only later runs are compared with this count from now on.
  countsOf(context, METERED_RUNS)[node] = 0;
}

/** The first `reported` runs of the node are covered, and `metered` of those that follow. */
export function coverageIn(
  record: ExecutionRecord,
  node: string,
): Record<'reported' | 'metered', number> {
  const count = (name: string) => (flowIn(record)[name] as Counts | undefined)?.[node] ?? 0;
  return { reported: count(REPORTED_RUNS), metered: count(METERED_RUNS) };
}
