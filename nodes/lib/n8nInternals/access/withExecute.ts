import type { IExecuteFunctions, INodeType } from 'n8n-workflow';

/**
 * Runs a node with the arguments that n8n has passed.
 *
 * @param instead replaces the wrapped type, or the node's context
 */
export type Run = (instead?: {
  readonly type?: INodeType;
  readonly context?: IExecuteFunctions;
}) => Promise<unknown>;

type Method = (this: object, ...given: unknown[]) => Promise<unknown>;

/** Returns a view of a node type whose `execute` method and custom operations run inside `around`. */
export function withExecute(
  type: INodeType,
  around: (context: IExecuteFunctions, run: Run) => Promise<unknown>,
): INodeType {
  if (!type?.execute && !type?.customOperations) return type;
  const wrap = (methodOf: (chosen: INodeType) => unknown): Method =>
    function (...given) {
      // Node types that extend n8n's `Node` class, such as Wait, receive their context as an argument.
      const isMethod = !('getNode' in this);
      const own = (isMethod ? given[0] : this) as IExecuteFunctions;
      return around(own, ({ type: chosen = type, context = own } = {}) => {
        const method = methodOf(chosen) as Method;
        return isMethod
          ? method.call(chosen, context, ...given.slice(1))
          : method.apply(context, given);
      });
    };
  const wrapped: PropertyDescriptorMap = {};
  if (type.execute) wrapped.execute = { value: wrap(({ execute }) => execute), writable: true };
  if (type.customOperations) {
    const value = mapValues(type.customOperations, (operations, resource) =>
      mapValues(operations, (_operation, name) =>
        wrap(({ customOperations }) => customOperations?.[resource]?.[name]),
      ),
    );
    wrapped.customOperations = { value };
  }
  return Object.create(type, wrapped) as INodeType;
}

const mapValues = <T>(all: Record<string, T>, change: (value: T, name: string) => unknown) =>
  Object.fromEntries(Object.entries(all).map(([name, value]) => [name, change(value, name)]));
