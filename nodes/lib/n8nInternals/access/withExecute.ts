import type { IExecuteFunctions, INodeType } from 'n8n-workflow';

/** Calls the `execute` method of a node type, by default the wrapped one, with the arguments that n8n has passed. */
type Run = (type?: INodeType) => Promise<unknown>;

/** Returns a view of a node type whose `execute` method runs inside `around`. */
export function withExecute(
  type: INodeType,
  around: (context: IExecuteFunctions, run: Run) => Promise<unknown>,
): INodeType {
  if (!type?.execute) return type;
  function execute(this: object, ...given: unknown[]): Promise<unknown> {
    // Node types that extend n8n's `Node` class, such as Wait, receive their context as an argument.
    const isMethod = !('getNode' in this);
    return around((isMethod ? given[0] : this) as IExecuteFunctions, (chosen = type) =>
      Reflect.apply(chosen.execute as typeof execute, isMethod ? chosen : this, given),
    );
  }
  return Object.create(type, { execute: { value: execute, writable: true } }) as INodeType;
}
