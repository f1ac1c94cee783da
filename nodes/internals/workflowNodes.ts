import type { INode } from 'n8n-workflow';

import { undeclared } from './context';

/**
 * Gives this execution copies of its nodes, so that it can change them. Each execution has a workflow object of its own,
 * but n8n's main process makes those of a published workflow from the same nodes (seen in 2.40).
 */
export function takeOwnNodes(context: object): void {
  const { nodes = {} } = undeclared(context).workflow ?? {};
  for (const [name, node] of Object.entries(nodes)) nodes[name] = { ...node };
}

/** The nodes of the workflow that is running. */
export const nodesOfWorkflow = (context: object): INode[] =>
  Object.values(undeclared(context).workflow?.nodes ?? {});

/** The node that n8n runs now, for which all sub-nodes work. */
export const runningNode = (context: object): INode | undefined =>
  undeclared(context).executeData?.node;

/**
 * The next error of this node, and of the one that n8n runs now, ends the execution, also with Retry On Fail and On
 * Error: Continue. Needs `takeOwnNodes` in an execution that a trigger started; the nodes of all others are read from the
 * database for them alone.
 */
export function endWithError(context: object, name: string): void {
  const { nodes = {} } = undeclared(context).workflow ?? {};
  for (const node of [nodes[name], runningNode(context)]) {
    // Older workflows have `continueOnFail`, which n8n obeys whatever `onError` says.
    const failing = { onError: 'stopWorkflow', continueOnFail: false, retryOnFail: false };
    if (node) Object.assign(node, failing);
  }
}
