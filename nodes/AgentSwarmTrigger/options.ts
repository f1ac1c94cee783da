import { conversationSchema, MAX_BODY_BYTES, triggerSchema } from '../../src';
import { type Field, field, propertiesOf, type Property } from '../shared/fields';
import { dataSchemaFields } from '../shared/schemas';
import { DAY_MS, HOUR_MS, KIB, MINUTE_MS } from '../shared/parameters';
import { limitsIfNewField, rateLimitField } from '../shared/rateLimitFields';

/** The engine's own defaults. The form shows them, and n8n stores only the options that a person added. */
export const DEFAULTS = triggerSchema.parse({ topology: { queue: 'any' } });

const retries = field.collection('Retries', {
  maxAttempts: field.number(
    'Max Attempts',
    'How often a task may fail before it becomes a dead letter',
    { min: 1, max: 1000, default: DEFAULTS.retry.attempts },
  ),
  initialBackoffSeconds: field.number(
    'Initial Backoff (Seconds)',
    'Longest delay before the second attempt. Delays are random up to this limit, so that tasks that failed together are not retried together.',
    { max: 86400, default: DEFAULTS.retry.baseMs / 1000 },
  ),
  backoffMultiplier: field.number(
    'Backoff Multiplier',
    'Factor by which the longest delay grows with each further attempt',
    { min: 1, max: 10, default: DEFAULTS.retry.factor },
  ),
  maxBackoffMinutes: field.number('Max Backoff (Minutes)', 'Longest delay between two attempts', {
    min: 0.002,
    max: 1440,
    default: DEFAULTS.retry.capMs / MINUTE_MS,
  }),
  nonRetryableStatuses: field.text(
    'Non-Retryable HTTP Statuses',
    'HTTP statuses, separated by commas, that another attempt cannot fix. The task becomes a dead letter at once.',
    { default: DEFAULTS.retry.nonRetryableStatuses.join(', ') },
  ),
  maxSnoozes: field.number(
    'Max Snoozes',
    'How often a task may be delayed by HTTP status 429 or Retry Later before it is dead-lettered. A snooze does not count as an attempt.',
    { max: 100000, default: DEFAULTS.retry.snoozes },
  ),
  maxSnoozeHours: field.number(
    'Max Snooze Time (Hours)',
    'How long a task may wait for a rate limit, for credits or for a server that is down without using attempts',
    { min: 0.001, max: 720, default: DEFAULTS.retry.maxSnoozeMs / HOUR_MS },
  ),
  maxCrashes: field.number(
    'Max Crashes',
    'How often the n8n process that works on a task may crash before the task is dead-lettered',
    { min: 1, max: 1000, default: DEFAULTS.maxCrashes },
  ),
});

const RESERVING = { mode: ['reserve'] };

/** Without it no task waits for a rate limit. */
const rateLimit = {
  displayName: 'Rate Limit',
  type: 'fixedCollection',
  placeholder: 'Choose rate limit',
  default: {},
  description: 'Tasks wait until an LLM rate limit has room for them. Waiting counts no attempt.',
  options: [
    {
      displayName: 'Rate Limit',
      name: 'chosen',
      values: propertiesOf({
        rateLimit: rateLimitField,
        mode: field.choice('Rate Limit Mode', 'When tasks wait for the rate limit', {
          choices: {
            reserve: [
              'Reserve per Task',
              'Reserves the estimate of each task before it runs. For LLM requests that are not metered; metered ones on the same rate limit would count twice.',
            ],
            wait_while_blocked: [
              'Wait While Blocked',
              'Starts no task while the provider returns 429. Metered LLM requests count themselves.',
            ],
          },
          default: 'wait_while_blocked',
        }),
        requests: field.number(
          'Requests per Task',
          'LLM calls of a task whose message has no estimate',
          { max: 1000, default: 1, show: RESERVING },
        ),
        inputTokens: field.number(
          'Input Tokens per Task',
          'Tokens of all prompts of a task whose message has no estimate',
          { show: RESERVING },
        ),
        outputTokens: field.number(
          'Output Tokens per Task',
          'Most tokens of all answers of a task whose message has no estimate',
          { show: RESERVING },
        ),
        maxSharePercent: field.number(
          'Max Share per Task (Percent)',
          'Largest share of a limit for one task. Tasks that need more become dead letters.',
          { min: 1, max: 100, default: 50, show: RESERVING },
        ),
        initialLimits: limitsIfNewField,
      }),
    },
  ],
} as Field;

const batching = field.collection('Batching', {
  batchSize: field.number(
    'Batch Size',
    'How many tasks share one execution, at most Parallel Tasks. For many short tasks, such as 25. For an AI Agent see the example Agent batches.',
    { min: 1, max: 1000, default: DEFAULTS.batchSize },
  ),
  batchWaitMs: field.number('Batch Wait (Ms)', 'How long to wait for a batch to fill', {
    max: 60000,
    default: DEFAULTS.batchWaitMs,
  }),
});

const CONVERSATION = conversationSchema.parse({ from: 'data.any' });

const conversations = field.collection('Conversations', {
  conversationFrom: field.text(
    'Conversation ID Path',
    'Path of the chat or ticket ID, such as data.message.chat.id, data.messages[0].from or headers.chat. The messages of a chat are debounced into one task, with their texts in data.text. A message without this ID runs as a task of its own.',
    { placeholder: 'e.g. data.chat_id' },
  ),
  silenceSeconds: field.number(
    'Debounce (Seconds)',
    'Debounce interval: the execution starts when the chat has sent no message for this long. If it exceeds Max Wait, the first message waits at most for the sum of both.',
    { max: 600, default: CONVERSATION.quietMs / 1000 },
  ),
  longestWaitSeconds: field.number(
    'Max Wait (Seconds)',
    'Maximum time from the first message to the execution, even if messages keep arriving. If Debounce is longer, this time is added to Debounce.',
    { max: 600, default: CONVERSATION.maxWaitMs / 1000 },
  ),
  mostMessages: field.number(
    'Max Messages',
    'Maximum number of messages in one execution. Reaching it starts the execution at once, and later messages go into the next execution.',
    { min: 1, max: 200, default: CONVERSATION.maxMessages },
  ),
  textFrom: field.text(
    'Text Path',
    'Path of the message text. Separate alternatives with ||, as in data.message.text || data.message.caption. A message without text, such as a voice note, adds nothing to data.text and is still listed in data.messages.',
    { default: CONVERSATION.textFrom, placeholder: 'e.g. data.message.text' },
  ),
  ifMessageComes: field.choice(
    'When Another Message Arrives',
    'What to do when a message arrives while an execution is answering the same chat',
    {
      choices: {
        answer_next: [
          'Answer It Next',
          'The next execution answers all messages that arrived in the meantime',
        ],
        start_again: [
          'Restart With All Messages',
          'A metered LLM request is aborted, and a new execution answers all messages. After Max Wait, new messages go into the next execution instead.',
        ],
      },
      default: CONVERSATION.ifRunning,
    },
  ),
});

const deduplication = field.collection('Deduplication', {
  deduplicationHours: field.number(
    'Deduplication Window (Hours)',
    'How long after a task ended the same content under the same key is a duplicate, and does not run again',
    { min: 1, max: 2160, default: DEFAULTS.deduplicationMs / HOUR_MS },
  ),
  ifKeyReused: field.choice(
    'If a Key Is Reused',
    'What to do with a task that has a known key and new content, such as the next update of a customer',
    {
      choices: {
        dead_letter: ['Dead-Letter It', 'For senders that never use a key for other content'],
        run_after: [
          'Run It Next',
          'It runs after the earlier tasks of this key, in the order of sending',
        ],
      },
      default: DEFAULTS.ifKeyReused,
    },
  ),
});

const prioritiesAndTenants = field.collection('Priorities and Tenants', {
  priorities: field.flag(
    'Prioritize Urgent Tasks',
    'Whether two urgent tasks, of priority 5 and above, start for every normal one while both kinds wait. Only needed before RabbitMQ 4, which has priorities of its own.',
    { default: DEFAULTS.priorities },
  ),
  tenantAtOnce: field.number(
    'Parallel Tasks per Tenant',
    'How many tasks of one tenant may run at once, in all n8n processes. Further ones wait, and the tasks of others go on. 0 is no limit. Tasks without a tenant have none.',
    { max: 2000 },
  ),
  tenantPerMinute: field.number(
    'Tasks per Minute per Tenant',
    'How many tasks of one tenant may start within 60 seconds, in all n8n processes. 0 is no limit.',
    { max: 10000 },
  ),
  spillLanes: field.number(
    'Spill Lanes',
    'How many extra RabbitMQ queues may be created for large backlogs. The backlog of one tenant or key waits in each, in order, while other tasks go on.',
    { max: 64, default: DEFAULTS.spillLanes },
  ),
  fairQueues: field.number(
    'Fair Queues',
    'Number of queues, from 2 on, over which tenants are distributed. Tasks are taken from them in turn, so that a tenant with many tasks does not delay the others. 0 is off.',
    { max: 64, default: DEFAULTS.lanes },
  ),
  tenantWeights: field.json(
    'Tenant Weights',
    'Share of each tenant compared to the others, by estimated tokens. 1 for tenants that are not listed. Needs Fair Queues.',
    { placeholder: 'e.g. {"team-a": 3}' },
  ),
  tenantFrom: field.choice(
    'Tenant Source',
    'Where the tenant of a task comes from, for its limits, fair queues and rate limits',
    {
      choices: {
        message: ['Message', 'The field tenant, which the sender writes'],
        routing_key: [
          'Routing Key',
          'The routing key of the message. Topic permissions of RabbitMQ can restrict the keys of each sender.',
        ],
      },
      default: DEFAULTS.tenantFrom,
    },
  ),
});

const leasesAndTimeouts = field.collection('Leases and Timeouts', {
  taskTimeoutMinutes: field.number(
    'Task Timeout (Minutes)',
    'How long an execution may take, counted from the delivery, before it counts as failed. Above 25 minutes also raise Broker Consumer Timeout.',
    { min: 0.02, max: 1440, default: DEFAULTS.taskTimeoutMs / MINUTE_MS },
  ),
  maxWaitHours: field.number(
    'Max Wait at a Wait Node (Hours)',
    'How long a task may wait at a Wait node before it counts as failed. Meanwhile it does not count as one of the Parallel Tasks.',
    { min: 0.001, max: 216, default: DEFAULTS.waitLimitMs / HOUR_MS },
  ),
  leaseDurationSeconds: field.number(
    'Lease Duration (Seconds)',
    'How long a task stays locked after its process stops responding',
    { min: 1, max: 600, default: DEFAULTS.leaseMs / 1000 },
  ),
  maxHoldSeconds: field.number(
    'Max Hold Time (Seconds)',
    'How long a message may wait in n8n for a lease or a rate limit before it is requeued',
    { max: 600, default: DEFAULTS.holdMs / 1000 },
  ),
  brokerTimeoutMinutes: field.number(
    'Broker Consumer Timeout (Minutes)',
    'The consumer_timeout that is set in RabbitMQ. Task Timeout must stay five minutes below it. From RabbitMQ 4.3 on only needed with Fair Queues and Spill Lanes.',
    { min: 6, max: 43200, default: DEFAULTS.brokerTimeoutMs / MINUTE_MS },
  ),
});

const messages = field.collection('Messages', {
  maxMessageKib: field.number(
    'Max Message Size (KiB)',
    'A larger message becomes a dead letter. As many of this size as there are Parallel Tasks are in memory at once, and n8n copies their data for each node.',
    { min: 1, max: MAX_BODY_BYTES / KIB, default: DEFAULTS.message.maxBytes / KIB },
  ),
  ...dataSchemaFields('A task that does not fit becomes a dead letter without an execution'),
});

const queueAndExchange = field.collection('Queue and Exchange', {
  exchange: field.text(
    'Bind to Exchange',
    'Exchange whose messages the queue receives. Leave empty to receive only what is sent to the queue itself.',
    { placeholder: 'e.g. tasks' },
  ),
  routingKeys: field.text('Routing Keys', 'Keys of the bindings, separated by commas', {
    default: '#',
    placeholder: 'e.g. extract.#, summarise',
  }),
  exchangeType: field.choice('Exchange Type', 'Type of the exchange to bind to', {
    choices: { direct: 'Direct', topic: 'Topic', fanout: 'Fanout', headers: 'Headers' },
    default: 'topic',
  }),
  bindingHeaders: field.json(
    'Binding Headers',
    'Arguments of the binding, for an exchange of type Headers',
    { placeholder: 'e.g. {"x-match": "all", "kind": "invoice"}' },
  ),
  topology: field.choice(
    'Topology',
    'Whether this node creates its queues, exchanges and bindings',
    {
      choices: {
        declare: [
          'Declare What Is Missing',
          'Creates the queues, exchanges and bindings that do not exist',
        ],
        use_existing: [
          'Use Existing Queue',
          'Keeps the queue, its arguments and its bindings, and creates the rest. On RabbitMQ 4, raise the delivery limit of a quorum queue by a policy.',
        ],
        verify: ['Verify Only', 'Creates nothing, and fails when something is missing'],
      },
      default: DEFAULTS.topology.mode,
    },
  ),
});

const deadLetters = field.collection('Dead Letters', {
  deadQueue: field.text(
    'Dead-Letter Queue',
    'Queue for dead-lettered tasks. Leave empty for the name of the queue and .dead.',
    { default: DEFAULTS.topology.deadQueue, placeholder: 'e.g. documents.dead' },
  ),
  deadExchange: field.text(
    'Dead-Letter Exchange',
    'Direct exchange that receives dead-lettered tasks, with the name of the queue as routing key',
    { default: DEFAULTS.topology.deadExchange },
  ),
  deadLetterPayloadDays: field.number(
    'Dead Letter Payload Retention (Days)',
    'How long the stored payload of a dead letter is kept at least, so that it can be replayed. 0 does not extend its time to live.',
    { max: 365, default: DEFAULTS.deadLetterPayloadMs / DAY_MS },
  ),
});

/** All options by subject. In each group the most used stand first. No name is in two groups. */
export const optionGroups = {
  rateLimit,
  retries,
  conversations,
  batching,
  leasesAndTimeouts,
  messages,
  deduplication,
  prioritiesAndTenants,
  queueAndExchange,
  deadLetters,
};

/** What new users look for, the most used first. All other options are in the tab Settings. */
const COMMON = [
  'maxAttempts',
  'initialBackoffSeconds',
  'maxBackoffMinutes',
  'nonRetryableStatuses',
  'taskTimeoutMinutes',
  'exchange',
  'routingKeys',
  'exchangeType',
  'dataSchema',
  'cleanData',
  'tenantAtOnce',
  'tenantPerMinute',
  'fairQueues',
  'batchSize',
  'ifKeyReused',
  'conversationFrom',
  'silenceSeconds',
];

const all = Object.values(optionGroups).flatMap(({ options = [] }) => options as Property[]);

/** Version 2.1 of the node has a single list of common options, as n8n's own nodes do. */
export const commonOptions: Field = {
  ...field.options({}),
  options: COMMON.flatMap((wanted) => all.filter(({ name }) => name === wanted)),
};

/** The options that a workflow has, by their names, in whichever group: n8n stores only those that a person added. */
export const readOptions = (read: (group: string) => unknown): Readonly<Record<string, unknown>> =>
  Object.assign({}, ...[...Object.keys(optionGroups), 'options'].map(read)) as object as Record<
    string,
    unknown
  >;
