import type { INodeType, INodeTypes } from 'n8n-workflow';

import { undeclared } from './context';

/**
 * Replaces the node types for this execution only. Each execution has a workflow object of its own, in which
 * only the reference to the registry is replaced. The registry itself belongs to the process and is not changed.
 *
 * @param replace called once for each type and version. n8n looks a type up for every parameter that a node reads
 * @returns false if this version of n8n looks node types up in another way
 */
export function replaceNodeTypes(
  context: object,
  replace: (type: INodeType, name: string) => INodeType,
): boolean {
  const { workflow } = undeclared(context);
  const registry = workflow?.nodeTypes;
  if (!workflow || typeof registry?.getByNameAndVersion !== 'function') return false;
  const known = new Map<string, Map<number | undefined, INodeType>>();
  const getByNameAndVersion: INodeTypes['getByNameAndVersion'] = (name, version) => {
    const versions = known.get(name) ?? new Map<number | undefined, INodeType>();
    const found = versions.get(version);
    if (found) return found;
    const type = replace(registry.getByNameAndVersion(name, version), name);
    known.set(name, versions.set(version, type));
    return type;
  };
  const value = Object.assign(Object.create(registry) as INodeTypes, { getByNameAndVersion });
  return Reflect.set(workflow, 'nodeTypes', value);
}
