import type { INode } from 'n8n-workflow';

import type { ExecutionRecord } from '../../n8nInternals/otherExecutions/executionRecord';
import {
  type ObservedExecution,
  readExecution,
  readWorkflow,
} from '../../n8nInternals/otherExecutions/subExecutions';
import {
  flowIn,
  hasEnded,
  runsIn,
  subExecutionsOf,
  type WorkflowGraph,
} from '../../n8nInternals/runData/nodeRuns';
import { coverageIn } from '../meteredRuns';
import { METERING_PLAN } from '../meteringPlan';
import { addNames, callsOf, type UnmeteredFindings } from './findings';
import { callsWorkflow, workflowIdOf } from './paidNodes';
import {
  labelOf,
  type PaidNodes,
  paidNodesOf,
  type Pending,
  type SavedCall,
  unmeteredIn,
} from './paidRuns';
import { reachableNodes } from './reachableNodes';

/**
 * Adds to `findings` the unmetered nodes of sub-workflows that could not be monitored while they ran, for example after
 * a Wait node. Their executions are read from n8n's database.
 */
export async function readUnobserved(
  findings: UnmeteredFindings,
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

/**
 * Finds the unmetered nodes of sub-workflows by reading n8n's database. Uses the saved execution if it has finished,
 * and otherwise the workflow's graph. All methods return labels in the format of `labelOf`, and never reject.
 */
export class SavedCalls {
  private readonly executions = new Set<string>();
  /** The workflows that have been searched already. Prevents an infinite loop on recursive sub-workflows. */
  private readonly workflows = new Set<string>();

  /**
   * @param isMetered whether LLM metering is on in the calling execution. If so, metering starts in a sub-workflow as
   *   soon as a node from this package runs there.
   */
  constructor(private readonly isMetered: boolean) {}

  /**
   * Returns the labels of the unmetered nodes in the sub-workflows that the node `caller` has called.
   *
   * @param from the index of the first run of `caller` to inspect
   */
  async ofRuns(
    record: ExecutionRecord,
    caller: INode,
    from: number,
    label: string,
  ): Promise<string[]> {
    const names: string[] = [];
    for (const run of runsIn(record, caller.name).slice(from).filter(hasEnded)) {
      const calls: SavedCall[] = subExecutionsOf(run);
      // If the calling node failed or returned no items, n8n may not have recorded its sub-execution IDs. In that case,
      // search the sub-workflow's graph for paid nodes instead.
      if (calls.length < (run.metadata?.subExecutionsCount ?? 1))
        calls.push({ workflowId: workflowIdOf(caller) });
      for (const call of calls) names.push(...(await this.ofCall(call, label)));
    }
    return names;
  }

  /**
   * Returns the labels of the unmetered nodes in one sub-workflow.
   *
   * @param label the calling node's label, which is returned if the sub-workflow cannot be read
   */
  async ofCall(
    { executionId, workflowId, pending, names = [] }: SavedCall,
    label: string,
  ): Promise<string[]> {
    if (executionId !== undefined) {
      if (this.executions.has(executionId)) return [];
      this.executions.add(executionId);
      const saved = await readExecution(executionId);
      if (saved?.isFinal) return await this.ofExecution(saved);
      if (saved) return [...names, ...(await this.couldRunIn(saved.workflow, pending))];
    }
    const key = JSON.stringify([workflowId ?? label, pending]);
    if (this.workflows.has(key)) return [...names];
    this.workflows.add(key);
    const workflow = workflowId ? await readWorkflow(workflowId).catch(() => undefined) : undefined;
    return [...names, ...(workflow ? await this.couldRunIn(workflow, pending) : [label])];
  }

  /**
   * Returns the nodes of a workflow that could make unmetered AI requests. The search begins at the resume point
   * `from`, or at the workflow's start.
   */
  couldRunIn(workflow: WorkflowGraph, from?: Pending): Promise<string[]> {
    return this.couldRun(reachableNodes(workflow, from, this.isMetered), workflow);
  }

  /**
   * Returns the display labels of `nodes`. A node that calls a sub-workflow is replaced by the nodes in that
   * sub-workflow that could call a paid AI API.
   */
  async couldRun(nodes: readonly INode[], workflow?: WorkflowGraph): Promise<string[]> {
    const names: string[] = [];
    for (const node of nodes) {
      const label = labelOf(node.name, workflow);
      const call = { workflowId: workflowIdOf(node) };
      names.push(...(callsWorkflow(node) ? await this.ofCall(call, label) : [label]));
    }
    return names;
  }

  private async ofExecution({ workflow, record }: ObservedExecution): Promise<string[]> {
    const nodes = paidNodesOf(workflow);
    const names = unmeteredIn(record, nodes).map((name) => labelOf(name, workflow));
    for (const caller of nodes.callers) {
      const { reported } = coverageIn(record, caller.name);
      names.push(...(await this.ofRuns(record, caller, reported, labelOf(caller.name, workflow))));
    }
    return names;
  }
}
