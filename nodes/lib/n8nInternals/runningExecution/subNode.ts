import {
  type IExecuteFunctions,
  type ISupplyDataFunctions,
  NodeConnectionTypes,
} from 'n8n-workflow';

import { undeclared } from '../access/context';

/**
 * Returns a context for the node that a sub-node is attached to, such as a chat model's agent. This gives the sub-node
 * access to its parent's input items and connections. For a regular node, the result represents the node itself.
 */
export function parentContext(
  context: ISupplyDataFunctions | IExecuteFunctions,
): IExecuteFunctions {
  const { parentNode } = undeclared(context);
  return Object.create(context, {
    getInputData: { value: () => context.getInputData(0, NodeConnectionTypes.Main) },
    getNode: { value: () => parentNode ?? context.getNode() },
  }) as IExecuteFunctions;
}
