import type { INode } from 'n8n-workflow';

import { shorten } from '../../../src/internal';
import type { ExecutionRecord } from '../../internals/executionRecord';
import {
  consumerOf,
  hasEnded,
  type pendingNodes,
  runsIn,
  subExecutionsOf,
  wasCalled,
  type WorkflowGraph,
} from '../../internals/nodeRuns';
import { type ObservedExecution, readExecution, readWorkflow } from '../../internals/subExecutions';
import { coverageIn, hasCalledUnknownHost } from '../meteredRuns';
import {
  callsWorkflow,
  isLimiter,
  isModel,
  isPaid,
  isSelector,
  mayPostToUnknownHost,
  reachableNodes,
} from './paidNodes';

/*
 * Finds the paid nodes (nodes that an AI provider bills) that ran unmetered. If n8n has no record of an execution,
 * falls back to the paid nodes that could have run.
 */

/** The nodes of a workflow that are relevant to detecting unmetered requests. */
export interface PaidNodes {
  readonly paid: readonly INode[];
  /** HTTP Request nodes that count as paid only once they have sent an LLM request to an unknown host. */
  readonly possible: readonly INode[];
  /** Names of the chat models, embeddings models and rerankers, including those of community packages. */
  readonly models: readonly string[];
  /** Nodes that call a sub-workflow. */
  readonly callers: readonly INode[];
  /** Names of the Rate-Limited Chat Model nodes. */
  readonly limiters: readonly string[];
  /** Names of the Model Selector nodes. */
  readonly selectors: readonly string[];
}

export function paidNodesOf({ nodes, connections }: WorkflowGraph): PaidNodes {
  const names = (matches: (node: INode) => boolean) =>
    nodes.filter(matches).map(({ name }) => name);
  const suppliesModel = ({ name }: INode) =>
    Boolean(connections[name]?.ai_languageModel ?? connections[name]?.ai_embedding);
  return {
    paid: nodes.filter(isPaid),
    possible: nodes.filter((node) => mayPostToUnknownHost(node) && !isPaid(node)),
    models: names((node) => isModel(node) || suppliesModel(node)),
    callers: nodes.filter(callsWorkflow),
    limiters: names(isLimiter),
    selectors: names(isSelector),
  };
}

/**
 * Returns the names of the nodes that called a paid AI API unmetered at least once. A run counts as metered if the
 * trigger or a Rate-Limited Chat Model node recorded its usage.
 */
export function unmeteredIn(record: ExecutionRecord, nodes: PaidNodes): string[] {
  const ranUnmetered = (node: INode): boolean => {
    const { reported, metered } = coverageIn(record, node.name);
    const runs = runsIn(record, node.name);
    if (runs.length <= reported + metered) return false;
    const isOfModel = nodes.models.includes(node.name);
    let count = 0;
    return runs.slice(reported).some((run) => {
      if (!hasEnded(run) || (isOfModel && !wasCalled(run))) return false;
      const consumer = isOfModel && consumerOf(record, run, nodes.selectors);
      if (!consumer || !nodes.limiters.includes(consumer)) count += 1;
      return count > metered;
    });
  };
  const revealed = nodes.possible.filter(({ name }) => hasCalledUnknownHost(record, name));
  return [...nodes.paid, ...revealed].filter(ranUnmetered).map(({ name }) => name);
}

/**
 * Returns the label under which a node is listed as unmetered in a task's `usage`.
 *
 * @param workflow the sub-workflow that contains the node; omit it for the task's own workflow
 */
export const labelOf = (node: string, workflow?: WorkflowGraph): string =>
  workflow
    ? `${shorten(workflow.name || 'Sub-workflow', 40)} / ${shorten(node, 60)}`
    : shorten(node, 100);

/** The nodes at which a suspended execution will resume. */
export type Pending = ReturnType<typeof pendingNodes>;

/** A sub-workflow execution that must be looked up in n8n's database, because its end was not observed. */
export interface SavedCall {
  readonly executionId?: string | undefined;
  readonly workflowId?: string | undefined;
  /** Where the execution was suspended when it was last observed. */
  readonly pending?: Pending | undefined;
  /** The nodes that had already run unmetered when the execution was last observed. */
  readonly names?: readonly string[];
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
    const workflow = workflowId ? await readWorkflow(workflowId) : undefined;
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

/** Returns the ID of the sub-workflow that a node calls, or undefined if the ID is missing or an expression. */
function workflowIdOf({ parameters: { workflowId } }: INode): string | undefined {
  const id = (workflowId as { value?: unknown } | undefined)?.value ?? workflowId;
  return typeof id === 'string' && id !== '' && !id.startsWith('=') ? id : undefined;
}
