import type { ITriggerFunctions } from 'n8n-workflow';

import type { UnmeteredChange } from '../../../../src/internal';
import type { ExecutionRecord } from '../../n8nInternals/otherExecutions/executionRecord';
import { readExecution } from '../../n8nInternals/otherExecutions/subExecutions';
import { flowIn, graphOf } from '../../n8nInternals/runData/nodeRuns';
import { followingPlanIn } from '../meteringPlan';
import { ALL, changesTo, FINDINGS, type UnmeteredFindings, namesBelow } from './findings';
import { labelOf, paidNodesOf, unmeteredIn } from './paidRuns';
import { readUnobserved } from './savedCalls';

/**
 * Finds the nodes that made unmetered AI requests after a Wait node. The consumer calls this when a task's execution
 * has finished, and passes the execution record that n8n saved.
 */
export async function readUnmeteredAfterWait(
  context: ITriggerFunctions,
  execution: string,
  record: ExecutionRecord,
  taskKey: string,
): Promise<UnmeteredChange | undefined> {
  const findings = flowIn(record)[FINDINGS] as UnmeteredFindings | undefined;
  if (!findings) return undefined;
  // Prefer the workflow saved with the execution, because the current workflow may have been edited during the wait.
  const workflow = (await readExecution(execution))?.workflow ?? graphOf(context);
  const nodes = paidNodesOf(workflow);
  if (!followingPlanIn(flowIn(record))) await readUnobserved(findings, record, nodes);
  const found = [
    ...unmeteredIn(record, nodes).map((node) => ({ node, names: [labelOf(node)] })),
    ...Object.keys(findings.calls).map((node) => ({
      node,
      names: namesBelow(findings, record, node),
    })),
  ];
  return changesTo(findings, { workflow, record }, found, true).get(findings.batch ? taskKey : ALL);
}
