import { BY_NAME, EMPTY_JSON, LIMITS } from './common';
import { type FrozenForm, ifSet } from './frozenForm';

export const TRIGGER: FrozenForm = {
  queue: BY_NAME,
  messageFormat: { default: 'task', choices: ['any', 'task'] },
  taskIdFrom: { default: 'message_id', show: { messageFormat: ['any'] } },
  intentFrom: { default: '', show: { messageFormat: ['any'] } },
  intent: { default: 'process', show: { messageFormat: ['any'] } },
  prefetch: 10,
  ifRunFails: { default: 'retry', choices: ['retry', 'dead_letter'] },
  testData: { default: 'message', choices: ['message', 'json'] },
  testJson: {
    type: 'json',
    default: '{\n  "task_id": "doc-42",\n  "intent": "summarise",\n  "ref": "pg:documents/42"\n}',
    show: { testData: ['json'] },
  },
  options: {
    from21: 'new',
    fields: {
      maxAttempts: 5,
      initialBackoffSeconds: 10,
      maxBackoffMinutes: 15,
      nonRetryableStatuses: '400, 402, 403, 404, 405, 410, 413, 415, 422',
      taskTimeoutMinutes: 25,
      exchange: '',
      routingKeys: '#',
      exchangeType: { default: 'topic', choices: ['direct', 'topic', 'fanout', 'headers'] },
      dataSchema: EMPTY_JSON,
      cleanData: false,
      tenantAtOnce: 0,
      tenantPerMinute: 0,
      fairQueues: 0,
      batchSize: 1,
      ifKeyReused: { default: 'run_after', choices: ['dead_letter', 'run_after'] },
      conversationFrom: '',
      silenceSeconds: 3,
    },
  },
  rateLimit: {
    label: 'Rate Limit',
    group: 'chosen',
    from21: 'settings',
    fields: {
      rateLimit: BY_NAME,
      mode: { default: 'wait_while_blocked', choices: ['reserve', 'wait_while_blocked'] },
      requests: { default: 1, show: { mode: ['reserve'] } },
      inputTokens: { default: 0, show: { mode: ['reserve'] } },
      outputTokens: { default: 0, show: { mode: ['reserve'] } },
      maxSharePercent: { default: 50, show: { mode: ['reserve'] } },
      initialLimits: { fields: LIMITS },
    },
  },
  retries: {
    label: 'Retries',
    from21: 'settings',
    fields: {
      maxAttempts: ifSet(5),
      initialBackoffSeconds: ifSet(10),
      backoffMultiplier: 4,
      maxBackoffMinutes: ifSet(15),
      nonRetryableStatuses: ifSet('400, 402, 403, 404, 405, 410, 413, 415, 422'),
      maxSnoozes: 100,
      maxSnoozeHours: 24,
      maxCrashes: 5,
    },
  },
  conversations: {
    label: 'Conversations',
    from21: 'settings',
    fields: {
      conversationFrom: ifSet(''),
      silenceSeconds: ifSet(3),
      longestWaitSeconds: 30,
      mostMessages: 50,
      textFrom: 'data.text',
      ifMessageComes: { default: 'answer_next', choices: ['answer_next', 'start_again'] },
    },
  },
  batching: {
    label: 'Batching',
    from21: 'settings',
    fields: { batchSize: ifSet(1), batchWaitMs: 100 },
  },
  leasesAndTimeouts: {
    label: 'Leases and Timeouts',
    from21: 'settings',
    fields: {
      taskTimeoutMinutes: ifSet(25),
      maxWaitHours: 168,
      leaseDurationSeconds: 30,
      maxHoldSeconds: 60,
      brokerTimeoutMinutes: 30,
    },
  },
  messages: {
    label: 'Messages',
    from21: 'settings',
    fields: { maxMessageKib: 1024, dataSchema: ifSet(EMPTY_JSON), cleanData: ifSet(false) },
  },
  deduplication: {
    label: 'Deduplication',
    from21: 'settings',
    fields: {
      deduplicationHours: 24,
      ifKeyReused: ifSet({ default: 'run_after', choices: ['dead_letter', 'run_after'] }),
    },
  },
  prioritiesAndTenants: {
    label: 'Priorities and Tenants',
    from21: 'settings',
    fields: {
      priorities: false,
      tenantAtOnce: ifSet(0),
      tenantPerMinute: ifSet(0),
      spillLanes: 8,
      fairQueues: ifSet(0),
      tenantWeights: EMPTY_JSON,
      tenantFrom: { default: 'message', choices: ['message', 'routing_key'] },
    },
  },
  queueAndExchange: {
    label: 'Queue and Exchange',
    from21: 'settings',
    fields: {
      exchange: ifSet(''),
      routingKeys: ifSet('#'),
      exchangeType: ifSet({ default: 'topic', choices: ['direct', 'topic', 'fanout', 'headers'] }),
      bindingHeaders: EMPTY_JSON,
      topology: { default: 'declare', choices: ['declare', 'use_existing', 'verify'] },
    },
  },
  deadLetters: {
    label: 'Dead Letters',
    from21: 'settings',
    fields: { deadQueue: '', deadExchange: 'swarm.dead', deadLetterPayloadDays: 30 },
  },
};

/**
 * The names of the trigger's parameter collections. Later entries override earlier ones, so the `options` collection of
 * node version 2.1 must come last.
 */
export const TRIGGER_COLLECTIONS = [
  'retries',
  'conversations',
  'batching',
  'leasesAndTimeouts',
  'messages',
  'deduplication',
  'prioritiesAndTenants',
  'queueAndExchange',
  'deadLetters',
  'options',
];
