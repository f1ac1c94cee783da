import { type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { manualPage } from '../../credentials/manual';
import { swarmCredentials } from '../lib/forms/credentials';
import { field, movedToOptions, propertiesOf, shownIf } from '../lib/forms/fields';
import { queueField } from '../lib/forms/queueFields';
import { before, CURRENT_VERSION, defaultsOf, since } from '../lib/forms/versions';
import { meteringForm, meteringOptions } from './metering';
import { commonOptions, consumerOptions, messageFields, sections } from './options';

/** The fields that select the queue and determine how its messages are parsed. */
export const queueForm = {
  queue: {
    ...queueField('searchQueues', {
      description: 'RabbitMQ queue to consume. Publishing the workflow creates it if necessary.',
    }),
    hint: 'Created when you publish the workflow',
  },
  prefetch: field.number(
    'Parallel Tasks (Prefetch)',
    'Maximum number of concurrent tasks. In queue mode, keep it within the total concurrency of your workers.',
    {
      min: 1,
      max: 2000,
      ...defaultsOf('prefetch', {
        description:
          "Maximum number of concurrent tasks. If empty, it follows the provider's rate limit and what n8n and other services can take, up to 99.",
        placeholder: 'Automatic',
      }),
    },
  ),
  ...messageFields,
  messageFormat: movedToOptions(messageFields.messageFormat),
};

const TEST_SOURCES = {
  message: ['Next Queue Message', 'Reads the next message and requeues it'],
  json: ['Custom JSON', 'Works without RabbitMQ and Redis'],
} as const;

const TEST_DATA =
  'The item that a test in the editor returns. A test does not record an outcome for this task.';

const earlierTestData = field.choice('Test Data', TEST_DATA, {
  choices: TEST_SOURCES,
  default: 'message',
  show: before('testsWithSamples'),
});

const earlierOptions = shownIf(
  before('hasSections'),
  field.options({ ...consumerOptions, ...meteringOptions }),
);

/** The fields that take the place of their namesakes in `triggerForm` in earlier node versions. */
const earlierFields = propertiesOf({ testData: earlierTestData, options: earlierOptions });

const WITH_SECTIONS = since('hasSections');
const { queue, prefetch, ...mainMessageFields } = queueForm;

export const triggerForm = {
  queue,
  prefetch,
  budget: meteringForm.budget,
  retries: shownIf(WITH_SECTIONS, sections.retries),
  meterRequests: meteringForm.meterRequests,
  ...mainMessageFields,
  testData: field.choice('Test Data', TEST_DATA, {
    choices: {
      auto: [
        'Automatic',
        'A sample from the last test of Run in Parallel or Dispatch. Without one, the next queue message, or an example if the queue does not exist.',
      ],
      ...TEST_SOURCES,
    },
    default: 'auto',
    show: since('testsWithSamples'),
  }),
  testJson: field.json(
    'Test JSON',
    'The item of the test task, or a whole message with task_id and intent',
    {
      show: { testData: ['json'] },
      default: JSON.stringify(
        { task_id: 'doc-42', intent: 'summarise', ref: 'pg:documents/42', data: { text: 'Hello' } },
        null,
        2,
      ),
      newDefault: { since: 'hasNewDefaults', value: JSON.stringify({ text: 'Hello' }, null, 2) },
    },
  ),
  options: shownIf(WITH_SECTIONS, field.options({ ...commonOptions, ...meteringOptions })),
  broker: shownIf(WITH_SECTIONS, sections.broker),
  tenants: shownIf(WITH_SECTIONS, sections.tenants),
};

export const triggerDescription: INodeTypeDescription = {
  displayName: 'Agent Swarm Trigger',
  name: 'agentSwarmTrigger',
  icon: { light: 'file:agentSwarm.svg', dark: 'file:agentSwarm.dark.svg' },
  // The metadata file lists the category Core Nodes. Without it, the editor's main Execute button would prefer this
  // trigger to the Manual Trigger that sends the tasks.
  group: ['trigger'],
  version: CURRENT_VERSION,
  // The queue parameter is a resource locator (`{mode, value}`). The editor normally passes only its value, but passes
  // the whole object if the workflow JSON was written by hand.
  subtitle: '={{ $parameter["queue"]?.value ?? $parameter["queue"] }}',
  // n8n's node panel merges this trigger and the Agent Swarm node into one entry, and shows this description for both.
  description:
    'Run tasks from a RabbitMQ queue with retries, LLM rate limits and budgets. For Agent Swarm Trigger, choose "On new task" under Triggers.',
  eventTriggerDescription: 'Waiting for a task in the queue',
  activationMessage: 'Tasks in the queue will now start this workflow.',
  defaults: { name: 'Agent Swarm Trigger' },
  triggerPanel: {
    header: '',
    executionsHelp: {
      inactive:
        '<b>While building</b>, a test returns the item that Test Data selects. Custom JSON works without a queue.<br /><br /><b>Once published</b>, the workflow runs for each task. The output of its last node is the result, and failed tasks are retried.',
      active:
        '<b>While building</b>, a test returns the item that Test Data selects.<br /><br />The published workflow runs for each task. These runs appear in the <a data-key="executions">executions list</a>, not in the editor.',
    },
    activationHint: 'Publish the workflow to process the queue.',
  },
  // Use the wide pane, because the default width truncates nested option labels and hides the unit at their end.
  parameterPane: 'wide',
  inputs: [],
  outputs: [NodeConnectionTypes.Main],
  documentationUrl: manualPage('reference/nodes/agent-swarm-trigger.md'),
  credentials: swarmCredentials,
  properties: [
    // n8n's node picker takes the trigger's title from this field. Without the field, the title would be "On new Agent
    // Swarm event".
    {
      displayName: 'Trigger On',
      name: 'event',
      type: 'hidden',
      default: 'task',
      options: [{ name: 'Task', value: 'task', action: 'On new task' }],
    },
    ...propertiesOf(triggerForm).flatMap((one) => [
      one,
      ...earlierFields.filter(({ name }) => name === one.name),
    ]),
  ],
};
