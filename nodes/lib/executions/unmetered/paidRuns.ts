import type { INode } from 'n8n-workflow';

import { shorten } from '../../../../src/internal';
import type { ExecutionRecord } from '../../n8nInternals/otherExecutions/executionRecord';
import {
  consumerOf,
  hasEnded,
  type pendingNodes,
  runsIn,
  wasCalled,
  type WorkflowGraph,
} from '../../n8nInternals/runData/nodeRuns';
import { coverageIn, hasCalledUnknownHost } from '../meteredRuns';
import {
  callsWorkflow,
  isLimiter,
  isModel,
  isPaid,
  isSelector,
  mayPostToUnknownHost,
} from './paidNodes';

/* Finds the paid nodes (nodes that an AI provider bills) that ran unmetered. */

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
