import type { INode } from 'n8n-workflow';

import type { WorkflowGraph } from '../../n8nInternals/runData/nodeRuns';
import { kindOf, targetsOf } from '../workflowGraph';
import { callsWorkflow, isLimiter, isPaid } from './paidNodes';

/**
 * Matches this package's node types that turn LLM metering back on. In a sub-workflow or after a Wait node, metering is
 * off until one of these nodes runs.
 */
const OWN_TYPE = /\.(?:agentSwarm|runInParallel|rateLimitedChatModel)(?:Tool)?$/;
export const isOwn = ({ type, disabled }: INode): boolean => OWN_TYPE.test(type) && !disabled;

/**
 * Returns a node's enabled sub-nodes at any depth, except models that are connected through a Rate-Limited Chat Model.
 */
function subNodesOf(workflow: WorkflowGraph, root: INode): INode[] {
  const found = new Set([root]);
  for (const parent of found) {
    if (isLimiter(parent)) continue;
    for (const node of workflow.nodes) {
      if (!node.disabled && targetsOf(workflow, node.name, false).includes(parent.name))
        found.add(node);
    }
  }
  return [...found].slice(1);
}

/**
 * Searches downstream from a point in the workflow for nodes that call a paid AI API or a sub-workflow.
 *
 * @param from the search starts at the nodes in `next` and at the successors of `waiting`. Defaults to the sub-workflow
 *   trigger.
 * @param endsAtOwn whether to stop at this package's nodes, which turn LLM metering back on for the nodes after them
 */
export function reachableNodes(
  workflow: WorkflowGraph,
  from: { readonly waiting?: string | undefined; readonly next: readonly string[] } | undefined,
  endsAtOwn: boolean,
): INode[] {
  const starts = workflow.nodes.filter((node) =>
    /^(?:executeWorkflowTrigger|start)$/.test(kindOf(node)),
  );
  const { waiting = '', next } = from ?? { next: starts.map(({ name }) => name) };
  const names = new Set([...next, ...targetsOf(workflow, waiting, true)]);
  const found = new Set<INode>();
  for (const name of names) {
    const node = workflow.nodes.find((one) => one.name === name);
    const together = node && !node.disabled ? [node, ...subNodesOf(workflow, node)] : [];
    // Stop searching at a node that turns metering back on. An Agent Swarm node attached as a tool does not count,
    // because the agent may never call it.
    const isCovered =
      endsAtOwn && together.some((one) => isLimiter(one) || (one === node && isOwn(one)));
    if (isCovered) continue;
    for (const one of together) found.add(one);
    for (const target of targetsOf(workflow, name, true)) names.add(target);
  }
  return [...found].filter((node) => isPaid(node) || callsWorkflow(node));
}
