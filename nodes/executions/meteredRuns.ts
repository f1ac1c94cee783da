import type { IExecuteFunctions } from 'n8n-workflow';

import { flowContextOf } from '../internals/executionRecord';

/** Name of the counts in the flow context, which survives a Wait node. */
const METERED_RUNS = 'agentSwarmMeteredRuns';

/**
 * Records that metering has covered one run of this node, as n8n's record counts runs: an execution of a main node or a
 * tool, a request of a chat model, or a call of an embeddings model. A paid node with more runs than these ran unmetered.
 */
export function markMetered(context: Pick<IExecuteFunctions, 'getNode'>): void {
  const flow = flowContextOf(context) ?? {};
  const counts = (flow[METERED_RUNS] ??= {}) as Record<string, number>;
  const { name } = context.getNode();
  counts[name] = (counts[name] ?? 0) + 1;
}
