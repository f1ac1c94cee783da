import type { IExecuteFunctions, INodeType, INodeTypes } from 'n8n-workflow';

import { memoize } from '../../src/internal';
import { undeclared } from './context';

/**
 * Replaces node types for this execution only. Each execution has its own workflow object, and only that object's
 * reference to the node type registry is replaced. The process-wide registry is not modified.
 *
 * @param replace called once per type and version. Results are cached, because n8n looks up the type for every
 *   parameter that a node reads.
 * @returns false if this n8n version looks up node types differently
 */
export function replaceNodeTypes(
  context: object,
  replace: (type: INodeType, name: string) => INodeType,
): boolean {
  const { workflow } = undeclared(context);
  const registry = workflow?.nodeTypes;
  if (!workflow || typeof registry?.getByNameAndVersion !== 'function') return false;
  const versionsOf = memoize((name: string) =>
    memoize((version?: number) => replace(registry.getByNameAndVersion(name, version), name)),
  );
  const getByNameAndVersion = (name: string, version?: number) => versionsOf(name)(version);
  const value = Object.assign(Object.create(registry) as INodeTypes, { getByNameAndVersion });
  return Reflect.set(workflow, 'nodeTypes', value);
}

/** Returns a view of a node type whose `execute` method runs inside `around`. */
export function withExecute(
  type: INodeType,
  around: (context: IExecuteFunctions, run: () => Promise<unknown>) => Promise<unknown>,
): INodeType {
  if (!type.execute) return type;
  function execute(this: object, ...given: unknown[]): Promise<unknown> {
    // Node types that extend n8n's `Node` class, such as Wait, receive their context as an argument.
    const isMethod = !('getNode' in this);
    return around((isMethod ? given[0] : this) as IExecuteFunctions, () =>
      Reflect.apply(type.execute as typeof execute, isMethod ? type : this, given),
    );
  }
  return Object.create(type, { execute: { value: execute, writable: true } }) as INodeType;
}
