import {
  type IDataObject,
  type INode,
  type INodeParameters,
  type INodeProperties,
  type INodeTypeDescription,
  NodeHelpers,
} from 'n8n-workflow';

import { descriptionOf, NODE_TYPES } from '../../../../support/nodes/nodeTypes';

const NODES = NODE_TYPES.map((node) => node.description);
const agentSwarmDescription = descriptionOf('agentSwarm');

const SAMPLES: Record<string, IDataObject[string]> = {
  string: '',
  number: 0,
  boolean: false,
  json: '{}',
  multiOptions: [],
  collection: {},
};

const parametersOf = (
  description: INodeTypeDescription,
  typeVersion: number,
  parameters: INodeParameters,
) =>
  NodeHelpers.getNodeParameters(
    description.properties,
    parameters,
    ...([false, false, { typeVersion } as INode, description] as const),
  );

/**
 * Returns test parameters for the options of node version 2. Each entry sets a single option to a value such as `''`, 0
 * or `false`. n8n is most likely to drop these values, because they look unset.
 */
function optionsOf(description: INodeTypeDescription, shown: INodeParameters) {
  const fields = description.properties.filter(
    (field) =>
      field.type === 'collection' &&
      NodeHelpers.displayParameter(shown, field, { typeVersion: 2 }, description),
  );
  return fields.flatMap(({ name, options }) =>
    (options as INodeProperties[])
      .filter(({ displayOptions }) => !displayOptions)
      .flatMap((option) =>
        // Also try -1: n8n must keep an invalid number, so that the node can reject it.
        [SAMPLES[option.type] ?? option.default, ...(option.type === 'number' ? [-1] : [])].map(
          (value) => ({ [name]: { [option.name]: value } }),
        ),
      ),
  );
}

const OPERATIONS = agentSwarmDescription.properties
  .filter(({ name }) => name === 'operation')
  .flatMap(({ displayOptions, options = [] }) =>
    options.map((option): INodeParameters => {
      const [resource] = displayOptions?.show?.resource ?? [];
      return { resource: resource, operation: (option as { value: string }).value };
    }),
  );

test.each(NODES)(
  'each option of $displayName keeps its value in version 2.1, on either the Parameters or the Settings tab',
  (description) => {
    const forms = description.name === 'agentSwarm' ? OPERATIONS : [{}];
    let seen = 0;
    for (const shown of forms) {
      for (const set of optionsOf(description, shown)) {
        const given = { ...shown, ...set } as INodeParameters;
        const before = parametersOf(description, 2, given);
        expect(before).toMatchObject(set);
        expect(parametersOf(description, 2.1, given)).toEqual(before);
        seen += 1;
      }
    }
    expect(seen).toBeGreaterThan(5);
  },
);

/**
 * Lists a node's collections. In each entry, `names` holds the collection's option names. `conditions[i]` names the
 * options that control whether option `i` is shown.
 */
const collectionsOf = ({ properties }: INodeTypeDescription) =>
  properties
    .filter(({ type }) => type === 'collection')
    .map(({ name, options }) => {
      const inner = options as INodeProperties[];
      const conditions = inner.map(({ displayOptions = {} }) =>
        Object.values(displayOptions)
          .flatMap((rules) => Object.keys(rules))
          .filter((on) => !/^[/@]/.test(on)),
      );
      return { name, names: inner.map((option) => option.name), conditions };
    });

test.each(NODES)(
  'an option of $displayName depends only on sibling options that exist, as required before n8n 2.35',
  (description) => {
    for (const { names, conditions } of collectionsOf(description)) {
      expect(names).toEqual(expect.arrayContaining(conditions.flat()));
      expect(conditions).toContainEqual([]);
    }
  },
);

test.each([
  ['deadLetter', 'discard', { dryRun: false }],
  ['deadLetter', 'replay', { dryRun: false }],
  ['task', 'dispatch', { taskId: '' }],
])(
  'in version 2.1, the "%s: %s" operation starts with an option already added',
  (resource, operation, options) => {
    const node = { typeVersion: 2.1 } as INode;
    const given = { resource, operation };
    const form = [agentSwarmDescription.properties, given, true, false] as const;
    expect(NodeHelpers.getNodeParameters(...form, node, agentSwarmDescription)).toMatchObject({
      options,
    });
  },
);
