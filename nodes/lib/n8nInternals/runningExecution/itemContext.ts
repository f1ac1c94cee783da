import type { IExecuteFunctions, INodeType } from 'n8n-workflow';

/* Lets a node whose items are independent run for one of them. */

/** Whether n8n sends the node's requests according to its description. Such a node does not use its own helpers. */
export function isDeclarative(type: INodeType): boolean {
  // n8n assigns the method to the original type, which is at the end of the chain of wrapped types.
  for (let view: object | null = type; view; view = Object.getPrototypeOf(view) as object | null) {
    const execute: unknown = Object.getOwnPropertyDescriptor(view, 'execute')?.value;
    if (String(execute).includes('.RoutingNode(')) return true;
  }
  return false;
}

/** The helpers that take the index of an input item. */
const BINARY_HELPERS = ['assertBinaryData', 'getBinaryDataBuffer'] as const;

/**
 * Returns a view of a context whose only input item is the one at `index`. Parameters that the node reads itself are
 * evaluated for that item. Those of a declarative node see only the item, so that `$itemIndex` is 0.
 */
export function contextOfItem(context: IExecuteFunctions, index: number): IExecuteFunctions {
  const items = context.getInputData().slice(index, index + 1);
  const data = { main: [items] };
  const helpers = { ...context.helpers };
  for (const name of BINARY_HELPERS) {
    const original = context.helpers[name] as (...given: unknown[]) => never;
    helpers[name] = (_index: number, ...rest: unknown[]) => original(index, ...rest);
  }
  const read = context.getNodeParameter.bind(context) as (...given: unknown[]) => unknown;
  return Object.assign(Object.create(context) as IExecuteFunctions, {
    helpers,
    inputData: data,
    connectionInputData: items,
    executeData: { ...context.getExecuteData(), data },
    getInputData: () => items,
    getNodeParameter: (name: string, _index: number, ...rest: unknown[]) =>
      read(name, index, ...rest),
  });
}
