import type {
  IExecuteFunctions,
  INodeType,
  ISupplyDataFunctions,
  NodeOutput,
  SupplyData,
} from 'n8n-workflow';

import type { ExecutionMeter } from './executionMeter';

/**
 * Meters the LLM requests of a family of node types. An adapter may modify only objects that belong to a single run,
 * such as the request helpers or the supplied model. If it cannot meter a run, it lets the run proceed unchanged and
 * does not call `markMetered`.
 */
export interface Adapter {
  /** Returns whether this adapter handles a node type. Called once per type and version. */
  matches(name: string, type: INodeType): boolean;
  /** Whether these nodes supply a model, whose `Responder` must be recorded. */
  readonly suppliesModel?: boolean;
  /**
   * Wraps the node's `execute` method.
   *
   * @param run calls the original `execute`
   */
  execute?(
    meter: ExecutionMeter,
    context: IExecuteFunctions,
    run: () => Promise<NodeOutput>,
  ): Promise<NodeOutput>;
  /** Called with the result of the node's `supplyData`. Returns the value that the parent node receives. */
  supplied?(
    meter: ExecutionMeter,
    context: ISupplyDataFunctions,
    supplied: SupplyData,
  ): Promise<SupplyData>;
}

/**
 * Adds `close` to a sub-node's cleanup. It runs before the existing `closeFunction`, which n8n calls when the parent
 * node has finished.
 */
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

/**
 * Returns whether a sub-node type creates the object that it supplies. For example, Model Selector does not: it only
 * forwards a model from one of its inputs.
 */
export function isSourceOf(connection: string, { description }: INodeType): boolean {
  const has = (ends: unknown) => JSON.stringify(ends ?? []).includes(connection);
  return Array.isArray(description.inputs) && !has(description.inputs) && has(description.outputs);
}
