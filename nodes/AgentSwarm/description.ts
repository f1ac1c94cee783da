import { type INodeProperties, type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { rabbitMqCredential, redisCredential } from '../shared/credentials';
import { shownIf } from '../shared/fields';
import { CURRENT_VERSION } from '../shared/versions';
import type { Operation } from './operation';
import { OPERATIONS } from './operations';
import { withToolFields } from './tools';

/** The most used ones first, with the operation that each starts with. */
const RESOURCES = [
  ['task', 'Task', 'dispatch'],
  ['deadLetter', 'Dead Letter', 'getMany'],
  ['rateLimit', 'Rate Limit', 'waitForCapacity'],
  ['cost', 'Cost', 'get'],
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

/**
 * The operations without RabbitMQ are hidden, instead of showing the others: when the conditions of credentials name all
 * values of a field, the editor takes it for the choice of an authentication and hides it.
 */
function shownWithRabbitMq() {
  const resource = new Set(all.filter((one) => one.needsRabbitMq).map((one) => one.resource));
  const others = all.filter((one) => resource.has(one.resource) && !one.needsRabbitMq);
  return {
    show: { resource: [...resource] },
    hide: { operation: others.map(({ value }) => value) },
  };
}

export const agentSwarmDescription: INodeTypeDescription = {
  displayName: 'Agent Swarm',
  name: 'agentSwarm',
  icon: { light: 'file:agentSwarm.svg', dark: 'file:agentSwarm.dark.svg' },
  group: ['transform'],
  version: CURRENT_VERSION,
  defaultVersion: CURRENT_VERSION,
  subtitle: '={{ $parameter["operation"] + ": " + $parameter["resource"] }}',
  description: 'Process tasks from a RabbitMQ queue, and send, complete and replay them',
  defaults: { name: 'Agent Swarm' },
  usableAsTool: true,
  inputs: [NodeConnectionTypes.Main],
  outputs: [NodeConnectionTypes.Main],
  credentials: [
    { ...rabbitMqCredential, displayOptions: shownWithRabbitMq() },
    // n8n allows one entry for each credential. Not required, because Dispatch sends small messages without Redis.
    { ...redisCredential, required: false },
  ],
  properties: [
    ...selectors,
    ...all.flatMap((operation) => {
      const { resource, value } = operation;
      const show = { resource: [resource], operation: [value] };
      return withToolFields(operation).map((field) => shownIf(show, field));
    }),
  ],
};
