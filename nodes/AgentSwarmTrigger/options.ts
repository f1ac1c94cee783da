import {
  conversationSchema,
  DAY_MS,
  HOUR_MS,
  MAX_BODY_BYTES,
  MAX_FAIR_QUEUES,
  MINUTE_MS,
} from '../../src/internal';
import { field } from '../lib/forms/fields';
import { returnFilesField } from '../lib/forms/fileOptions';
import { itemShapeField } from '../lib/forms/itemShape';
import { KIB } from '../lib/forms/parameters';
import { limitsIfNewField, rateLimitField } from '../lib/forms/rateLimitFields';
import { dataSchemaFields } from '../lib/forms/schemas';
import { since } from '../lib/forms/versions';
import { DEFAULTS } from './defaults';
import { retries, retryFields } from './retryOptions';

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
  dataSchemaFields(
    'A task with invalid data is dead-lettered without an execution, except the join task of Fan Out',
  ),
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
    'How long after a task has succeeded its duplicates are skipped',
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
      any: [
        'Any',
        'Any message from another application. A JSON object becomes the item. Text arrives in the field body.',
      ],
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
    { max: MAX_FAIR_QUEUES, default: DEFAULTS.lanes, hint: 'With 2 or more, tenants take turns' },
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
    'Maximum time from delivery until the execution ends or is suspended, after which the attempt fails. The execution is not stopped. Above 25 minutes, your own RabbitMQ may need a higher consumer_timeout: see Broker Consumer Timeout.',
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
    'The consumer_timeout configured in RabbitMQ. Task Timeout must be at least five minutes shorter. With RabbitMQ 4.3 or later, it applies only to Fair Queues and Spill Lanes. Not used if RabbitMQ announces its timeout, as in the Compose setups.',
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
    "Whether the dashboard shows the input of tasks and uses it as their title. Redis then stores an excerpt of up to about 2 KiB, with secrets masked but not personal data, and the whole rows of Run in Parallel for their download. If it is off, Redis gets no output of steps either, so a retry needs n8n's saved execution and repeats its writes after a crash. Other data, such as results, retries, dead letters and conversation messages, is stored either way.",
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
