import {
  conversationSchema,
  DAY_MS,
  HOUR_MS,
  MAX_BODY_BYTES,
  MINUTE_MS,
  triggerSchema,
} from '../../src/internal';
import { field, shownIf } from '../lib/forms/fields';
import { returnFilesField } from '../lib/forms/fileOptions';
import { itemShapeField } from '../lib/forms/itemShape';
import { KIB } from '../lib/forms/parameters';
import { limitsIfNewField, rateLimitField } from '../lib/forms/rateLimitFields';
import { dataSchemaFields } from '../lib/forms/schemas';
import { defaultsOf, RETRY_FROM_DEFAULTS, since } from '../lib/forms/versions';

/**
 * The engine's defaults, reused as the form's defaults, so that adding an option group changes nothing until one of its
 * fields is edited.
 */
export const DEFAULTS = triggerSchema.parse({ topology: { queue: 'any' } });

const batching = field.group('Batching', {
  batchSize: field.number(
    'Batch Size',
    'Maximum number of tasks per execution, up to Parallel Tasks. Larger batches reduce the overhead of many short tasks.',
    { min: 1, max: 1000, default: DEFAULTS.batchSize },
  ),
  batchWaitMs: field.number('Batch Wait (Ms)', 'How long to wait for a batch to fill', {
    max: 60000,
    default: DEFAULTS.batchWaitMs,
  }),
});

const CONVERSATION = conversationSchema.parse({ from: 'data.any' });

const conversations = field.group('Conversations (Debounce)', {
  conversationFrom: field.text(
    'Conversation ID Path',
    'Path of the chat or ticket ID, such as data.message.chat.id, data.messages[0].from or headers.chat. A message without this ID runs as a separate task.',
    {
      required: true,
      placeholder: 'e.g. data.chat_id',
      hint: 'Messages with the same ID are combined into one task',
    },
  ),
  textFrom: field.text(
    'Text Path',
    'Path of the message text. The worker gets the joined texts as text. Separate alternatives with ||, as in data.message.text || data.message.caption. A message without text, such as a voice note, is still listed in messages.',
    { default: CONVERSATION.textFrom, placeholder: 'e.g. data.message.text' },
  ),
  silenceSeconds: field.number(
    'Debounce (Seconds)',
    'Messages are collected until the conversation has had no new message for this long',
    { max: 600, default: CONVERSATION.quietMs / 1000 },
  ),
  longestWaitSeconds: field.number(
    'Max Wait (Seconds)',
    'Maximum debounce time from the first message, even if messages keep arriving. If Debounce is longer, the two are added.',
    { max: 600, default: CONVERSATION.maxWaitMs / 1000 },
  ),
  mostMessages: field.number(
    'Max Messages',
    'The debounce ends as soon as this many messages have arrived. Later messages go into the next execution.',
    { min: 1, max: 200, default: CONVERSATION.maxMessages },
  ),
  ifMessageComes: field.choice(
    'When Another Message Arrives',
    'What to do when a message arrives while an execution is answering the same conversation',
    {
      choices: {
        answer_next: [
          'Answer It Next',
          'The next execution answers the messages that arrived in the meantime, up to Max Messages',
        ],
        start_again: [
          'Restart With All Messages',
          'Aborts the running metered LLM request, and starts a new execution with all messages. After Max Wait, new messages go into the next execution instead.',
        ],
      },
      default: CONVERSATION.ifRunning,
    },
  ),
});

const dataValidation = field.group(
  'Data Validation',
  dataSchemaFields('A task with invalid data is dead-lettered without an execution'),
);

const deadLetters = field.group('Dead Letters', {
  deadQueue: field.text(
    'Dead-Letter Queue',
    'Queue for dead-lettered tasks. Leave empty to use the queue name with the suffix .dead.',
    { default: DEFAULTS.topology.deadQueue, placeholder: 'e.g. documents.dead' },
  ),
  deadExchange: field.text(
    'Dead-Letter Exchange',
    'Direct exchange that receives dead-lettered tasks, with the queue name as routing key',
    { default: DEFAULTS.topology.deadExchange },
  ),
  deadLetterPayloadDays: field.number(
    'Dead Letter Payload Retention (Days)',
    'Minimum time to keep the stored payload of a dead letter, so that it can be replayed. 0 leaves its TTL unchanged.',
    { max: 365, default: DEFAULTS.deadLetterPayloadMs / DAY_MS },
  ),
});

const deduplication = field.group('Deduplication', {
  deduplicationHours: field.number(
    'Deduplication Window (Hours)',
    'How long after a task has finished its duplicates are skipped',
    {
      min: 1,
      max: 2160,
      default: DEFAULTS.deduplicationMs / HOUR_MS,
      hint: 'A message with the same key and content is skipped during this time, and runs again afterwards',
    },
  ),
  ifKeyReused: field.choice(
    'If a Key Is Reused',
    'What to do with a message that has a known idempotency key but different content, such as the next update of a customer',
    {
      choices: {
        run_after: [
          'Run It Next',
          'Runs after the earlier tasks with this key, normally in the order sent',
        ],
        dead_letter: ['Dead-Letter It', 'For senders that never reuse a key for different content'],
      },
      default: DEFAULTS.ifKeyReused,
    },
  ),
});

const binding = field.group('Exchange Binding', {
  exchange: field.text('Bind to Exchange', 'Exchange whose messages the queue receives', {
    required: true,
    placeholder: 'e.g. tasks',
  }),
  exchangeType: field.choice('Exchange Type', 'Must match the type of an existing exchange', {
    choices: { direct: 'Direct', fanout: 'Fanout', headers: 'Headers', topic: 'Topic' },
    default: 'topic',
  }),
  routingKeys: field.text(
    'Routing Keys',
    'Comma-separated binding keys. On a topic exchange, # matches every message.',
    {
      default: '#',
      placeholder: 'e.g. extract.#, summarise',
      hint: 'The wildcards # and * work only on a topic exchange',
      show: { exchangeType: ['direct', 'topic'] },
    },
  ),
  bindingHeaders: field.json('Binding Headers', 'Binding arguments for a headers exchange', {
    placeholder: 'e.g. {"x-match": "all", "kind": "invoice"}',
    show: { exchangeType: ['headers'] },
  }),
});

const ANY = { messageFormat: ['any'] };

export const messageFields = {
  messageFormat: field.choice('Message Format', 'How to read the messages in the queue', {
    choices: {
      task: ['Task', 'JSON with task_id and intent, as sent by Dispatch and Run in Parallel'],
      any: ['Any', 'Any message from another application. Its body becomes the item.'],
    },
    default: DEFAULTS.message.format,
  }),
  taskIdFrom: field.text(
    'Task ID Path',
    'Path of the task ID, such as data.order.id, headers.id or message_id. Messages with the same ID run one at a time, and an identical repeat is skipped within the Deduplication Window.',
    {
      default: DEFAULTS.message.taskIdFrom,
      placeholder: 'e.g. data.order.id',
      hint: 'A repeated message with the same ID and content is skipped',
      show: ANY,
    },
  ),
  intentFrom: field.text(
    'Intent Path',
    'Path of the field, header or property that holds the intent. Leave empty to use Intent for all messages.',
    { placeholder: 'e.g. data.type', show: ANY },
  ),
  intent: field.text('Intent', 'Intent of messages that have no value at Intent Path', {
    default: DEFAULTS.message.intent,
    show: ANY,
  }),
};

const RESERVING = { mode: ['reserve'] };

const rateLimit = field.group('Rate Limit', {
  rateLimit: {
    ...rateLimitField,
    hint: "Holds tasks back for a named rate limit. Metered LLM requests follow the provider's limits without it.",
  },
  mode: field.choice(
    'Rate Limit Mode',
    'When tasks wait for the rate limit. Waiting does not count as an attempt.',
    {
      choices: {
        wait_while_blocked: [
          'Wait While Blocked',
          'Starts no tasks while the rate limit is blocked after a 429, is paused, is warming up or does not exist',
        ],
        reserve: [
          'Reserve per Task',
          'Reserves the estimated usage of each task before it starts. Use it only for unmetered LLM requests: metered ones on the same rate limit would count twice.',
        ],
      },
      default: 'wait_while_blocked',
    },
  ),
  requests: field.number(
    'Requests per Task',
    'LLM requests to reserve when a message has no estimate',
    { max: 1000, default: 1, show: RESERVING },
  ),
  inputTokens: field.number(
    'Input Tokens per Task',
    'Prompt tokens to reserve when a message has no estimate',
    { show: RESERVING },
  ),
  outputTokens: field.number(
    'Output Tokens per Task',
    'Response tokens to reserve when a message has no estimate',
    { show: RESERVING },
  ),
  maxSharePercent: field.number(
    'Max Share per Task (Percent)',
    'Largest share of a limit that a task may reserve if its own estimate exceeds the amounts above. A task that asks for more is dead-lettered.',
    { min: 1, max: 100, default: 50, show: RESERVING },
  ),
  initialLimits: limitsIfNewField,
});

const retryFields = {
  ifRunFails: field.choice(
    'If the Execution Fails',
    'What to do with the task. Non-retryable errors are dead-lettered with either choice.',
    {
      choices: {
        retry: ['Retry, Then Dead-Letter', 'Retries with exponential backoff, up to Max Attempts'],
        dead_letter: [
          'Dead-Letter Immediately',
          'Also applies to HTTP 429 and outages. Task: Retry Later still retries.',
        ],
      },
      default: DEFAULTS.retry.ifRunFails,
    },
  ),
  retryFrom: field.choice('Retry From', 'Which steps of a failed attempt run again', {
    choices: {
      last_write: [
        'Last Write',
        'Never repeats a finished write, such as an e-mail. Continues at the failed node after an outage, a limit or a crash, and otherwise after the last write.',
      ],
      failed_node: [
        'Failed Node',
        'Continues at the failed node after an outage or a limit. After a crash or any other error, runs all nodes again.',
      ],
      trigger: [
        'Trigger',
        'Runs all nodes again, for workflows that must load fresh data in each attempt',
      ],
    },
    ...RETRY_FROM_DEFAULTS,
    noDataExpression: true,
  }),
  repeatableNodes: field.text(
    'Nodes That Are Safe to Repeat',
    'Names of nodes that look like writes but change nothing, such as an HTTP POST that searches or fetches a token. A retry may run them again for fresh output.',
    {
      placeholder: 'e.g. Get Token, Find Order',
      hint: 'Separate the names with commas',
      noDataExpression: true,
    },
  ),
  maxAttempts: field.number(
    'Max Attempts',
    'Number of failed attempts, including the first, after which a task is dead-lettered',
    { min: 1, max: 1000, default: DEFAULTS.retry.attempts },
  ),
  quickRetries: field.flag(
    'Quick Retries',
    'Whether a task that finds a service unavailable is first retried twice within seconds, without using an attempt, and tests for the end of an outage. Applies only if no write can run twice, and not if Max Attempts is 1.',
    defaultsOf('quickRetries'),
  ),
  initialBackoffSeconds: field.number(
    'Initial Backoff (Seconds)',
    'Maximum delay before the second attempt. Delays use full jitter, so that tasks that failed together are not retried together.',
    { max: 86400, default: DEFAULTS.retry.baseMs / 1000 },
  ),
  backoffMultiplier: field.number(
    'Backoff Multiplier',
    'Factor by which the maximum delay grows with each attempt',
    { min: 1, max: 10, default: DEFAULTS.retry.factor },
  ),
  maxBackoffMinutes: field.number(
    'Max Backoff (Minutes)',
    'Upper limit of the backoff between two attempts. A Retry-After delay is added to the backoff.',
    {
      min: 0.002,
      max: 1440,
      default: DEFAULTS.retry.capMs / MINUTE_MS,
    },
  ),
  nonRetryableStatuses: field.text(
    'Non-Retryable HTTP Statuses',
    'Comma-separated HTTP status codes for which a task is dead-lettered without a retry. Errors that report a rate limit or exhausted credits are still retried.',
    { default: DEFAULTS.retry.nonRetryableStatuses.join(', ') },
  ),
  atDailyQuota: field.choice(
    'When a Daily Quota Is Exhausted',
    "What to do when a service reports that its quota for the day is used up, such as Gmail's sending limit or Gemini's requests per day",
    {
      choices: {
        hold: [
          'Hold the Queue',
          "Tasks wait until the quota renews, or only those of the failed task's tenant. A conversation's task is dead-lettered instead.",
        ],
        snooze: [
          'Snooze Each Task',
          'Every task starts and is retried as after HTTP 429. Choose this if most tasks do not use that service.',
        ],
      },
      ...defaultsOf('atDailyQuota'),
    },
  ),
  atToolRateLimit: field.choice(
    'When a Tool Is Rate Limited',
    "What to do when a service refuses a call of an agent's tool for a rate limit, such as HTTP 429. Does not apply to batches, or if Retry From is Trigger.",
    {
      choices: {
        wait: [
          'Wait and Call It Again',
          'The task is snoozed, and the agent continues at that call',
        ],
        tell_agent: [
          'Tell the Agent',
          'The model gets the error as the response of the tool, and decides how to go on',
        ],
      },
      ...defaultsOf('atToolRateLimit'),
      noDataExpression: true,
    },
  ),
  maxSnoozes: field.number(
    'Max Snoozes',
    'How many times a task may be postponed by HTTP 429, an overloaded provider or Retry Later before it is dead-lettered. A snooze does not count as an attempt.',
    { max: 100000, default: DEFAULTS.retry.snoozes },
  ),
  maxSnoozeHours: field.number(
    'Max Snooze Time (Hours)',
    'A task that is snoozed again this long after its first snooze is dead-lettered. Failures from outages and exhausted credits use attempts once this time has passed since its first attempt.',
    { min: 0.001, max: 720, default: DEFAULTS.retry.maxSnoozeMs / HOUR_MS },
  ),
  maxCrashes: field.number(
    'Max Crashes',
    'A task is dead-lettered once n8n has crashed this many times while running it',
    { min: 1, max: 1000, default: DEFAULTS.maxCrashes },
  ),
  runErrorWorkflow: field.choice(
    'Run Error Workflow',
    "When n8n runs the error workflow from this workflow's settings, or its own Error Trigger",
    {
      choices: {
        dead_letter: [
          'For Each Dead Letter',
          'Once, when a task has failed permanently, also without an execution. The error names the task.',
        ],
        failed_execution: [
          'For Each Failed Execution',
          'Also if a retry follows, but not for a task that fails in another way, such as a timeout',
        ],
      },
      ...defaultsOf('runErrorWorkflow'),
      noDataExpression: true,
    },
  ),
};

/**
 * The attempt and backoff fields stay visible even if failures are set to "Dead-Letter Immediately", because the Retry
 * Later operation still uses them.
 */
const retries = field.group('Retries', {
  ...retryFields,
  nonRetryableStatuses: shownIf({ ifRunFails: ['retry'] }, retryFields.nonRetryableStatuses),
  quickRetries: shownIf({ ifRunFails: ['retry'] }, retryFields.quickRetries),
  atDailyQuota: shownIf({ ifRunFails: ['retry'] }, retryFields.atDailyQuota),
  atToolRateLimit: shownIf({ ifRunFails: ['retry'] }, retryFields.atToolRateLimit),
});

const ZERO_IS_UNLIMITED = { hint: '0 means no limit' };

const tenants = field.group('Tenants', {
  tenantAtOnce: field.number(
    'Parallel Tasks per Tenant',
    'Maximum concurrent tasks of one tenant across all n8n processes, or 0 for no limit. Tasks without a tenant are not limited.',
    { max: 2000, ...ZERO_IS_UNLIMITED },
  ),
  tenantPerMinute: field.number(
    'Tasks per Minute per Tenant',
    'Maximum tasks of one tenant that start within 60 seconds across all n8n processes, or 0 for no limit',
    { max: 10000, ...ZERO_IS_UNLIMITED },
  ),
  fairQueues: field.number(
    'Fair Queues',
    'Number of queues that tenants are hashed to, at least 2. They are consumed in turn, so that a large backlog does not hold up the tenants in other queues. 0 disables them.',
    { max: 64, default: DEFAULTS.lanes, hint: 'With 2 or more, tenants take turns' },
  ),
  tenantWeights: field.json(
    'Tenant Weights',
    'Relative share of each tenant, measured in estimated tokens. Unlisted tenants have weight 1. Requires Fair Queues.',
    { placeholder: 'e.g. {"team-a": 3}', show: { fairQueues: [{ _cnd: { not: 0 } }] } },
  ),
  spillLanes: field.number(
    'Spill Lanes',
    'Maximum number of extra RabbitMQ queues for large backlogs. Each holds the backlog of one tenant or key, in order, while other tasks continue.',
    { max: 64, default: DEFAULTS.spillLanes },
  ),
  tenantFrom: field.choice('Tenant Source', 'Where the tenant of a task is read from', {
    choices: {
      message: ['Message', 'The tenant field, which the sender sets'],
      routing_key: [
        'Routing Key',
        'The routing key of the message, which RabbitMQ topic permissions can restrict for each sender',
      ],
    },
    default: DEFAULTS.tenantFrom,
  }),
});

const timeouts = field.group('Timeouts', {
  taskTimeoutMinutes: field.number(
    'Task Timeout (Minutes)',
    'Maximum time from delivery until the execution ends or is suspended, after which the attempt fails. The execution is not stopped. Above 25 minutes, also raise Broker Consumer Timeout.',
    { min: 0.02, max: 1440, default: DEFAULTS.taskTimeoutMs / MINUTE_MS },
  ),
  maxWaitHours: field.number(
    'Max Wait at a Wait Node (Hours)',
    'How long a task may stay suspended at a Wait node or wait at Run in Parallel before it is dead-lettered without a retry. Such a task does not count toward Parallel Tasks.',
    { min: 0.001, max: 216, default: DEFAULTS.waitLimitMs / HOUR_MS },
  ),
  leaseDurationSeconds: field.number(
    'Lease Duration (Seconds)',
    'How long a task stays locked after its n8n process stops responding',
    { min: 1, max: 600, default: DEFAULTS.leaseMs / 1000 },
  ),
  brokerTimeoutMinutes: field.number(
    'Broker Consumer Timeout (Minutes)',
    'The consumer_timeout configured in RabbitMQ. Task Timeout must be at least five minutes shorter. With RabbitMQ 4.3 or later, it applies only to Fair Queues and Spill Lanes.',
    { min: 6, max: 43200, default: DEFAULTS.brokerTimeoutMs / MINUTE_MS },
  ),
});

const brokerOptions = {
  binding,
  deadLetters,
  maxMessageKib: field.number(
    'Max Message Size (KiB)',
    'Larger messages are dead-lettered. Each parallel task holds one message in memory, and n8n copies its data for each node.',
    { min: 1, max: MAX_BODY_BYTES / KIB, default: DEFAULTS.message.maxBytes / KIB },
  ),
  priorities: field.flag(
    'Prioritize Urgent Tasks',
    'Whether to start two urgent tasks (priority 5 or higher) for each normal task. Only needed before RabbitMQ 4, which supports priorities natively.',
    { default: DEFAULTS.priorities },
  ),
  topology: field.choice(
    'Topology',
    'Whether this node declares its queues, exchanges and bindings',
    {
      choices: {
        declare: [
          'Declare What Is Missing',
          'Creates the queues, exchanges and bindings that do not exist',
        ],
        use_existing: [
          'Use Existing Queue',
          'Keeps the queue, its arguments and its bindings, and creates the rest. On RabbitMQ 4, raise the delivery limit of a quorum queue with a policy.',
        ],
        verify: [
          'Verify Only',
          'Creates nothing, and fails if a required queue or exchange is missing',
        ],
      },
      default: DEFAULTS.topology.mode,
    },
  ),
};

/** The consumer's options that are under Options in every version with a grouped form. */
export const commonOptions = {
  batching,
  conversations,
  dataValidation,
  deduplication,
  itemShape: itemShapeField,
  messages: field.group('Message Format', messageFields, { show: since('hasShortForms') }),
  rateLimit,
  returnFiles: returnFilesField,
  timeouts,
  storeInput: field.flag(
    'Store Input',
    "Whether the dashboard shows the input of tasks and uses it as their title. Redis then stores an excerpt of up to about 2 KiB, with secrets masked but not personal data, and the whole rows of Run in Parallel for their download. If it is off, Redis gets no output of steps either, so a retry needs n8n's saved execution and repeats its writes after a crash. Retries, dead letters and conversation messages are stored either way.",
    { default: true },
  ),
};

/**
 * All options that configure the consumer, as a form without sections lists them. Field names must be unique across
 * groups, because `readFormValues` flattens them.
 */
export const consumerOptions = { ...commonOptions, ...brokerOptions, retries, tenants };

/** The options that a form which `hasSections` shows outside Options. */
export const sections = {
  retries: field.collection('Retries', retryFields, {
    description: 'How often and how soon a failed task runs again',
    placeholder: `Change retries (default: ${DEFAULTS.retry.attempts} attempts)`,
  }),
  broker: field.collection('Broker Tuning', brokerOptions, {
    description: 'Exchanges, queues and messages in RabbitMQ. Most workflows need none of these.',
    placeholder: 'Add RabbitMQ setting',
  }),
  tenants: {
    ...tenants,
    description: 'Limits and fair shares for customers who use the same queue',
    placeholder: 'Add limits per customer',
    default: {},
  },
};
