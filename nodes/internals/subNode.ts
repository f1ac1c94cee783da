import {
  type IExecuteFunctions,
  type ISupplyDataFunctions,
  NodeConnectionTypes,
} from 'n8n-workflow';

import { undeclared } from './context';

/**
 * The context of the node that uses a sub-node, with its items and connections. The sub-node itself has neither. A main
 * node is its own parent.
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
