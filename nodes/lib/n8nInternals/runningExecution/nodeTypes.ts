import { type INode, type INodeType, type INodeTypes, NodeHelpers } from 'n8n-workflow';

import { memoize } from '../../../../src/internal';
import { undeclared } from '../access/context';
import { safely } from '../access/safely';

export type { Run } from '../access/withExecute';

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

/** Gives each node the parameters with which it would run: with default values, and without those of hidden fields. */
export function withDefaults<W extends { readonly nodes: readonly INode[] }>(
  context: object,
  workflow: W,
): W {
  const registry = undeclared(context).workflow?.nodeTypes;
  const nodes = workflow.nodes.map((node) => {
    const parameters = safely(() => {
      // eslint-disable-next-line no-restricted-properties -- n8n needs the version to find the node's form
      const { description } = registry?.getByNameAndVersion(node.type, node.typeVersion) ?? {};
      return (
        description &&
        NodeHelpers.getNodeParameters(
          description.properties,
          node.parameters,
          true,
          false,
          node,
          description,
        )
      );
    });
    return { ...node, parameters: parameters ?? node.parameters };
  });
  return { ...workflow, nodes };
}
