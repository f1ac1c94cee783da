import {
  type INodeParameters,
  type INodeProperties,
  type INodeTypeDescription,
  NodeHelpers,
} from 'n8n-workflow';

import { agentSwarmDescription } from '../../../nodes/AgentSwarm/description';
import { OPERATIONS } from '../../../nodes/AgentSwarm/operations';
import { monitorTriggerDescription } from '../../../nodes/AgentSwarmMonitorTrigger/description';
import { triggerDescription } from '../../../nodes/AgentSwarmTrigger/description';
import { rateLimitedChatModelDescription } from '../../../nodes/RateLimitedChatModel/description';
import { runInParallelDescription } from '../../../nodes/RunInParallel/description';

type Form = readonly [title: string, description: INodeTypeDescription, selected: INodeParameters];

const NODES = [
  agentSwarmDescription,
  triggerDescription,
  monitorTriggerDescription,
  rateLimitedChatModelDescription,
  runInParallelDescription,
];

/** n8n derives the tool from the node's description, and evaluates `@tool` conditions by the suffix of the name. */
const TOOL = { ...agentSwarmDescription, name: `${agentSwarmDescription.name}Tool` };

const FORMS: Form[] = [
  ...NODES.slice(1).map((node): Form => [node.name, node, {}]),
  ...[agentSwarmDescription, TOOL].flatMap((node) =>
    Object.entries(OPERATIONS).flatMap(([resource, operations]) =>
      Object.keys(operations).map((operation): Form => [
        `${node.name} ${resource} ${operation}`,
        node,
        { resource, operation },
      ]),
    ),
  ),
];

/**
 * The fields and nested options that exist in a node version. Conditions on other fields are kept but not evaluated, so
 * the result includes fields that appear only after another field has been changed.
 */
function fieldsIn(version: number, fields: readonly INodeProperties[]): object[] {
  return fields.flatMap(({ displayOptions, ...field }) => {
    const { '@version': shownIn, ...show } = displayOptions?.show ?? {};
    const { '@version': hiddenIn, ...hide } = displayOptions?.hide ?? {};
    if (shownIn && !NodeHelpers.checkConditions(shownIn, [version])) return [];
    if (hiddenIn && NodeHelpers.checkConditions(hiddenIn, [version])) return [];
    const options = field.options?.flatMap((option) =>
      'values' in option
        ? { ...option, values: fieldsIn(version, option.values) }
        : fieldsIn(version, [option as INodeProperties]),
    );
    return [{ ...field, options, show, hide }];
  });
}

const defaultsIn = (typeVersion: number, node: INodeTypeDescription, selected: INodeParameters) =>
  NodeHelpers.getNodeParameters(node.properties, selected, true, false, { typeVersion }, node);

test.each(NODES)('a new $displayName node gets version 3', ({ version, defaultVersion }) => {
  // The editor takes `defaultVersion`, or else the last entry.
  expect(defaultVersion ?? [version].flat().at(-1)).toBe(3);
});

test('the released node versions remain available', () => {
  expect(Object.fromEntries(NODES.map(({ name, version }) => [name, version]))).toEqual({
    agentSwarm: [1, 2, 2.1, 3],
    agentSwarmTrigger: [1, 2, 2.1, 3],
    agentSwarmMonitorTrigger: [1, 2, 2.1, 3],
    rateLimitedChatModel: [1, 2, 2.1, 3],
    runInParallel: [2, 2.1, 3],
  });
});

/** The defaults that version 3 changes or adds, by the title of their form. */
const NEW_DEFAULTS: Record<string, INodeParameters> = {
  agentSwarmTrigger: {
    meterRequests: true,
    storeInput: true,
    budget: {},
    llmRequests: {},
    prices: {},
  },
  'agentSwarm task complete': { result: '={{ $json }}' },
};

/** The fields that version 3 adds, by the name of their node. */
const NEW_FIELDS: Record<string, string[]> = {
  agentSwarmTrigger: ['meterRequests', 'budget', 'llmRequests', 'prices', 'storeInput'],
};

const withoutDefaults = (fields: object[]) =>
  fields.map((field) => ({ ...field, default: undefined }));

test.each(NODES)(
  'version 3 of $displayName has the fields of version 2.1, and those that are listed',
  ({ name, properties }) => {
    const kept = properties.filter((field) => !NEW_FIELDS[name]?.includes(field.name));
    expect(withoutDefaults(fieldsIn(3, kept))).toEqual(withoutDefaults(fieldsIn(2.1, properties)));
    // Version 2 has another form, which shows that the comparison detects a difference.
    expect(fieldsIn(3, properties)).not.toEqual(fieldsIn(2, properties));
  },
);

test.each(FORMS)(
  'version 3 of %s has the defaults of version 2.1, except those that are listed',
  (title, node, selected) => {
    const defaults = defaultsIn(3, node, selected);
    expect(defaults).toMatchObject(selected);
    expect(defaults).toEqual({ ...defaultsIn(2.1, node, selected), ...NEW_DEFAULTS[title] });
  },
);
