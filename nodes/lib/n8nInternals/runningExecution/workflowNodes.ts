import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { undeclared } from '../access/context';

/**
 * Replaces this execution's node objects with copies, so that they can be modified safely. Each execution has its own
 * workflow object, but in n8n's main process all executions of a published workflow share the same node objects
 * (observed in n8n 2.40).
 */
export function takeOwnNodes(context: object): void {
  const { nodes = {} } = undeclared(context).workflow ?? {};
  for (const [name, node] of Object.entries(nodes)) nodes[name] = { ...node };
}

/** The nodes of the workflow that is running. */
export const nodesOfWorkflow = (context: object): INode[] =>
  Object.values(undeclared(context).workflow?.nodes ?? {});

/** Returns the node that n8n is currently running. In a sub-node, this is the root node, such as the agent. */
export const runningNode = (context: object): INode | undefined =>
  undeclared(context).executeData?.node;

/**
 * Overrides "Retry On Fail" and "On Error" on the node called `name` and on the running node. The next error in either
 * node then ends the execution.
 *
 * This modifies the node objects. Executions started by a trigger share those objects, so they must call `takeOwnNodes`
 * first. Other executions load their own copies from the database.
 */
export function endWithError(context: object, name: string): void {
  const { nodes = {} } = undeclared(context).workflow ?? {};
  for (const node of [nodes[name], runningNode(context)]) if (node) stopOnError(node);
}

export function stopOnError(node: INode): void {
  // Also turn off `continueOnFail`. Older workflows use this setting, and it overrides `onError`.
  Object.assign(node, { onError: 'stopWorkflow', continueOnFail: false, retryOnFail: false });
}

/** Like `getNode`, but without the cost of a deep copy. The result must not be changed. */
export const nodeOf = (context: Pick<IExecuteFunctions, 'getNode'>): INode =>
  undeclared(context).node ?? context.getNode();
