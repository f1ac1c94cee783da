import type {
  IExecuteFunctions,
  INodeType,
  ISupplyDataFunctions,
  NodeOutput,
  SupplyData,
} from 'n8n-workflow';

import type { ExecutionMeter } from './executionMeter';

/**
 * Meters the nodes of some types. It may change only the objects of one run, such as its helpers or the model that it
 * supplies. Where it cannot meter a run, the run goes on unchanged and without `markMetered`.
 */
export interface Adapter {
  /** Asked once for each version of a node type. */
  matches(name: string, type: INodeType): boolean;
  /** Takes the place of `execute`. @param run the node's own */
  execute?(
    meter: ExecutionMeter,
    context: IExecuteFunctions,
    run: () => Promise<NodeOutput>,
  ): Promise<NodeOutput>;
  /** Follows `supplyData`. @returns what the parent node gets */
  supplied?(
    meter: ExecutionMeter,
    context: ISupplyDataFunctions,
    supplied: SupplyData,
  ): Promise<SupplyData>;
}

/** Adds a function to the one that n8n calls when the parent node has ended. */
export const closingWith = (
  supplied: SupplyData,
  close: () => Promise<void> | void,
): SupplyData => ({
  ...supplied,
  async closeFunction() {
    await close();
    await supplied.closeFunction?.();
  },
});

/** Whether a sub-node creates what it supplies, unlike those that pass on one of their inputs, such as Model Selector. */
export function isSourceOf(connection: string, { description }: INodeType): boolean {
  const has = (ends: unknown) => JSON.stringify(ends ?? []).includes(connection);
  return Array.isArray(description.inputs) && !has(description.inputs) && has(description.outputs);
}
