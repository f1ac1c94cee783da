import type { INode } from 'n8n-workflow';

/** What n8n gives every node, without declaring it in its types (seen in 2.40). */
interface HostContext {
  readonly workflow?: { readonly nodes?: Record<string, INode> };
  readonly executeData?: { readonly node?: INode };
}

/**
 * Gives this execution copies of its nodes, so that it can change them. Each execution has a workflow object of its own,
 * but n8n's main process makes those of a published workflow from the same nodes (seen in 2.40).
 */
export function takeOwnNodes(context: object): void {
  const { nodes = {} } = (context as HostContext).workflow ?? {};
  for (const [name, node] of Object.entries(nodes)) nodes[name] = { ...node };
}

/** The node that n8n runs now, for which all sub-nodes work. */
export const runningNode = (context: object): INode | undefined =>
  (context as HostContext).executeData?.node;

/**
 * The next error of this node, and of the one that n8n runs now, ends the execution, also with Retry On Fail and On
 * Error: Continue. Needs `takeOwnNodes` in an execution that a trigger started; the nodes of all others are read from the
 * database for them alone.
 */
export function endWithError(context: object, name: string): void {
  const { nodes = {} } = (context as HostContext).workflow ?? {};
  for (const node of [nodes[name], runningNode(context)]) {
    if (node) Object.assign(node, { onError: 'stopWorkflow', retryOnFail: false });
  }
}
