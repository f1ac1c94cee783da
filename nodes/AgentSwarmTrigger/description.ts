import { type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { requiredCredentials } from '../shared/credentials';
import { field, propertiesOf } from '../shared/fields';
import { queueField } from '../shared/queueFields';
import { CURRENT_VERSION } from '../shared/versions';
import { meteringForm } from './metering';
import { commonOptions, DEFAULTS, optionGroups } from './options';

const ANY = { messageFormat: ['any'] };

/** What each trigger needs stands first. */
export const triggerForm = {
  queue: queueField('searchQueues', {
    description: 'Queue that holds the tasks. Publishing the workflow creates it if it is missing.',
  }),
  messageFormat: field.choice('Message Format', 'What the messages in the queue are', {
    choices: {
      any: ['Any', 'Any message of another program. Its content is in data.'],
      task: ['Task', 'JSON with task_id and intent, as Task: Dispatch sends it'],
    },
    default: DEFAULTS.message.format,
  }),
  taskIdFrom: field.text(
    'Task ID Path',
    'Where the name of a task is: data.order.id, headers.id or message_id. Messages with equal names run one after the other, and those with equal content only once.',
    { default: DEFAULTS.message.taskIdFrom, placeholder: 'e.g. data.order.id', show: ANY },
  ),
  intentFrom: field.text(
    'Intent Path',
    'Field, header or property that says what to do. Leave empty to use Intent for all messages.',
    { placeholder: 'e.g. data.type', show: ANY },
  ),
  intent: field.text('Intent', 'What to do with messages that do not say it', {
    default: DEFAULTS.message.intent,
    show: ANY,
  }),
  prefetch: field.number(
    'Parallel Tasks (Prefetch)',
    'How many tasks may run at the same time. In queue mode, not more than your workers can run.',
    { min: 1, max: 2000, default: DEFAULTS.prefetch },
  ),
  ifRunFails: field.choice(
    'If the Execution Fails',
    'What to do with the task. Errors that a retry cannot fix are dead-lettered at once in both cases.',
    {
      choices: {
        retry: [
          'Retry, Then Dead-Letter',
          `Retries with growing delays. ${DEFAULTS.retry.attempts} attempts in all, unless Max Attempts is set.`,
        ],
        dead_letter: ['Dead-Letter Immediately', 'Never retries'],
      },
      default: DEFAULTS.retry.ifRunFails,
    },
  ),
  ...meteringForm,
  testData: field.choice(
    'Test Data',
    'The item that a test in the editor shows. A test never changes a task.',
    {
      choices: {
        message: ['Next Queue Message', 'Shows the next message of the queue and puts it back'],
        json: ['Custom JSON', 'Needs neither RabbitMQ nor Redis'],
      },
      default: 'message',
    },
  ),
  testJson: field.json('Test JSON', 'Message of the test task', {
    show: { testData: ['json'] },
    default: JSON.stringify(
      { task_id: 'doc-42', intent: 'summarise', ref: 'pg:documents/42' },
      null,
      2,
    ),
  }),
  options: commonOptions,
  ...optionGroups,
  storeInput: {
    ...field.flag(
      'Store Input',
      'Whether the dashboard shows the input of tasks and names them after it. Redis then keeps the first 2 KiB, in which secrets are masked and personal data is not. Messages that wait for a retry are kept either way.',
      { default: true, show: { '@version': [{ _cnd: { gte: 3 } }] } },
    ),
    isNodeSetting: true,
  },
};

export const triggerDescription: INodeTypeDescription = {
  displayName: 'Agent Swarm Trigger',
  name: 'agentSwarmTrigger',
  icon: { light: 'file:agentSwarm.svg', dark: 'file:agentSwarm.dark.svg' },
  group: ['trigger'],
  version: CURRENT_VERSION,
  defaultVersion: CURRENT_VERSION,
  // The editor passes the value of a resource locator, or the whole of one that was written by hand.
  subtitle: '={{ $parameter["queue"]?.value ?? $parameter["queue"] }}',
  // The node panel shows this node and the node Agent Swarm as one entry, with this description.
  description: 'Process tasks from a RabbitMQ queue, and send, complete and replay them',
  eventTriggerDescription: 'Waiting for a task in the queue',
  activationMessage: 'Tasks in the queue will now start this workflow.',
  defaults: { name: 'Agent Swarm Trigger' },
  triggerPanel: {
    header: '',
    executionsHelp: {
      inactive:
        'A test shows the next message of the queue and puts it back, or shows your own JSON if Test Data is Custom JSON. Publish the workflow to process the queue.',
      active:
        'A test shows the next message of the queue and puts it back. The published workflow processes the queue. See Executions.',
    },
    activationHint: 'Publish the workflow to process the queue.',
  },
  inputs: [],
  outputs: [NodeConnectionTypes.Main],
  credentials: requiredCredentials,
  properties: propertiesOf(triggerForm),
};
