import { type INodeProperties, type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { manualPage } from '../../credentials/manual';
import { swarmCredentials } from '../lib/forms/credentials';
import { shownIf } from '../lib/forms/fields';
import { CURRENT_VERSION } from '../lib/forms/versions';
import type { Operation } from './operation';
import { OPERATIONS } from './operations';
import { withToolFields } from './tools';

/** The value, label and default operation of each resource, most used first. */
const RESOURCES = [
  ['task', 'Task', 'dispatch'],
  ['cost', 'Cost', 'get'],
  ['deadLetter', 'Dead Letter', 'getMany'],
  ['rateLimit', 'Rate Limit', 'waitForCapacity'],
  ['group', 'Group', 'get'],
  ['payload', 'Payload', 'store'],
  ['queue', 'Queue', 'retryNow'],
] as const;

const all = Object.entries(OPERATIONS).flatMap(([resource, operations]) =>
  Object.entries<Operation>(operations).map(([value, operation]) => ({
    ...operation,
    resource,
    value,
  })),
);

/** Builds an n8n expression that evaluates to the label of a dropdown's selected value. */
const labelOf = (selector: string, labels: readonly (readonly [string, string, ...string[]])[]) =>
  `(${JSON.stringify(Object.fromEntries(labels))})[$parameter["${selector}"]]`;

/** The node's subtitle on the canvas, such as "Dead Letter: Get Many". */
const subtitle = `={{ ${labelOf('resource', RESOURCES)} }}: {{ ${labelOf(
  'operation',
  all.map(({ value, name }) => [value, name]),
)} }}`;

const selectors: INodeProperties[] = [
  {
    displayName: 'Resource',
    name: 'resource',
    type: 'options',
    noDataExpression: true,
    options: RESOURCES.map(([value, name]) => ({ name, value })),
    default: 'task',
  },
  ...RESOURCES.map(([resource, , first]): INodeProperties => ({
    displayName: 'Operation',
    name: 'operation',
    type: 'options',
    noDataExpression: true,
    displayOptions: { show: { resource: [resource] } },
    options: all
      .filter((one) => one.resource === resource)
      .map(({ value, name, action, description }) => ({ name, value, action, description })),
    default: first,
  })),
];

export const agentSwarmDescription: INodeTypeDescription = {
  displayName: 'Agent Swarm',
  name: 'agentSwarm',
  icon: { light: 'file:agentSwarm.svg', dark: 'file:agentSwarm.dark.svg' },
  group: ['transform'],
  version: CURRENT_VERSION,
  subtitle,
  description: 'Queue tasks for AI agents, and manage their retries, rate limits and costs',
  defaults: { name: 'Agent Swarm' },
  usableAsTool: true,
  inputs: [NodeConnectionTypes.Main],
  outputs: [NodeConnectionTypes.Main],
  documentationUrl: manualPage('reference/nodes/agent-swarm.md'),
  credentials: swarmCredentials,
  properties: [
    ...selectors,
    ...all.flatMap((operation) => {
      const { resource, value } = operation;
      const show = { resource: [resource], operation: [value] };
      return withToolFields(operation).map((field) => shownIf(show, field));
    }),
  ],
};
