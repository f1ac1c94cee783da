import type { Icon, ICredentialType, INodeProperties } from 'n8n-workflow';

import { restoreTriggersAsLeader } from '../nodes/lib/activation/newLeader';
import { followTasks } from '../nodes/lib/startup/everyExecution';
import { field } from './fields';
import { manualPage } from './manual';
import { RABBITMQ_PART, REDIS_PART } from './parts';

// n8n loads credential types in every process at startup, but node types only on first use. A worker can resume a
// task's sub-workflow before it has used any node of this package, and n8n never calls a trigger that has failed.
followTasks();
restoreTriggersAsLeader();

/**
 * Fields that are hidden unless Advanced Settings is on. n8n discards the values of hidden fields, even values set
 * through its API, so never list a field that determines which data the nodes use, such as Key Prefix or Virtual Host.
 */
const ADVANCED = [
  'redisConnectTimeoutSeconds',
  'rabbitMqHeartbeatSeconds',
  'rabbitMqConnectionName',
  'rabbitMqConnectTimeoutSeconds',
];

/**
 * The RabbitMQ fields come first, so that users see them without scrolling. They are optional, so the credential test
 * would not warn a user who had overlooked them.
 */
const fields = [...RABBITMQ_PART.properties(), ...REDIS_PART.properties()];

/**
 * The credential from node version 3 on, read by `nodes/lib/forms/credentials.ts`. Every n8n process loads this folder at
 * startup, so the folder must not import the engine (`src`). A test checks that the defaults here match the engine's.
 */
export class AgentSwarmApi implements ICredentialType {
  name = 'agentSwarmApi';

  displayName = 'Agent Swarm';

  icon: Icon = { light: 'file:agentSwarm.svg', dark: 'file:agentSwarm.dark.svg' };

  documentationUrl = manualPage('reference/credentials.md');

  properties: INodeProperties[] = [
    ...fields.filter(({ name }) => !ADVANCED.includes(name)),
    field('Advanced Settings', 'advanced', false, {
      description: 'Whether to override the default timeouts, heartbeat and connection name',
    }),
    ...fields
      .filter(({ name }) => ADVANCED.includes(name))
      .map((one) => ({ ...one, displayOptions: { show: { advanced: [true] } } })),
  ];
}
