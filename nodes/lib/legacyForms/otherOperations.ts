import { fromAi } from '../forms/toolFields';
import { AGENT_ACCESS, BY_NAME, FROM_LIST, LIMITS } from './common';
import { type FrozenField, type FrozenOperations, inSettings } from './frozenForm';

const CLAIM: FrozenField = {
  default: '={{ $json.claim ?? $json.ref }}',
  required: true,
  toolDefault: fromAi('claim', 'The claim; it begins with claim:'),
};

export const RATE_LIMIT: FrozenOperations = {
  createOrUpdate: {
    rateLimit: BY_NAME,
    limits: { fields: LIMITS },
    options: {
      fields: { ifExists: { default: 'update', choices: ['keep', 'update'] }, skipWarmUp: false },
    },
  },
  get: { rateLimit: BY_NAME },
  pause: { rateLimit: BY_NAME },
  reportUsage: {
    rateLimit: { type: 'resourceLocator', default: { mode: 'name', value: '' } },
    outcome: { default: 'answered', choices: ['answered', 'refused'] },
    model: { default: '', show: { outcome: ['answered'] } },
    cost: { default: '', show: { outcome: ['answered'] } },
    requests: { default: 1, show: { outcome: ['answered'] } },
    inputTokens: { default: 0, show: { outcome: ['answered'] } },
    outputTokens: { default: 0, show: { outcome: ['answered'] } },
    retryAfterSeconds: { default: 0, show: { outcome: ['refused'] } },
    reservation: '={{ $json.rate_limit?.reservation ?? null }}',
    options: { show: { outcome: ['answered'] }, fields: { cachedTokens: 0, provider: '' } },
  },
  resume: { rateLimit: BY_NAME, clearBlock: false },
  waitForCapacity: {
    rateLimit: BY_NAME,
    requests: 1,
    inputTokens: 0,
    maxOutputTokens: 0,
    maxWaitMinutes: 10,
    options: {
      fields: {
        estimateGroup: '',
        initialLimits: { from21: 'settings', fields: LIMITS },
        maxCallSeconds: inSettings(120),
        tenant: '',
      },
    },
  },
};

export const COST: FrozenOperations = {
  get: {
    groupBy: { default: 'tenant', choices: ['model', 'queue', 'tenant', 'workflow'] },
    period: { default: 'day', choices: ['range', 'day', 'lastMonth', 'month', 'thisMonth'] },
    day: {
      default: 'yesterday',
      choices: ['date', 'today', 'yesterday'],
      show: { period: ['day'] },
    },
    date: { default: '', required: true, show: { day: ['date'], period: ['day'] } },
    month: { default: '', show: { period: ['month'] } },
    from: { type: 'dateTime', default: '', show: { period: ['range'] } },
    to: { type: 'dateTime', default: '', show: { period: ['range'] } },
  },
};

export const GROUP: FrozenOperations = {
  cancel: {
    groupId: {
      default: '={{ $json.group_id ?? $json.swarm?.group }}',
      required: true,
      toolDefault: fromAi('group_id', 'The ID of the group'),
    },
    stopExecution: true,
    options: { fields: { reach: AGENT_ACCESS, includeResult: false } },
  },
  get: {
    groupId: {
      default: '={{ $json.data.group.id }}',
      required: true,
      toolDefault: fromAi('group_id', 'The ID of the group'),
    },
    output: { default: 'children', choices: ['children', 'counts'] },
    returnAll: { default: false, show: { output: ['children'] } },
    limit: { default: 50, show: { output: ['children'], returnAll: [false] }, toolDefault: 20 },
    offset: {
      default: 0,
      show: { output: ['children'], returnAll: [false] },
      toolDefault: fromAi('offset', 'How many parts to skip', { type: 'number', fallback: 0 }),
    },
    options: { fields: { reach: AGENT_ACCESS } },
  },
};

export const PAYLOAD: FrozenOperations = {
  delete: { claim: CLAIM, options: { fields: { reach: AGENT_ACCESS } } },
  load: {
    claim: CLAIM,
    options: {
      fields: {
        ifMissing: { default: 'continue', choices: ['continue', 'fail'] },
        binaryField: 'data',
        reach: AGENT_ACCESS,
      },
    },
  },
  store: {
    content: { default: 'json', choices: ['file', 'json'] },
    payload: {
      type: 'json',
      default: '={{ $json }}',
      required: true,
      show: { content: ['json'] },
      toolDefault: fromAi('payload', 'The data to store', { type: 'json' }),
    },
    binaryField: { default: 'data', required: true, show: { content: ['file'] } },
    options: { fields: { ttlHours: 168 } },
  },
};

export const QUEUE: FrozenOperations = {
  cancelAll: {
    queue: FROM_LIST,
    tasksOf: { default: 'queue', choices: ['tenant', 'queue'] },
    tenant: { default: '', required: true, show: { tasksOf: ['tenant'] } },
    dryRun: false,
    finalNotice: { type: 'notice', default: '', show: { dryRun: [false] } },
    options: { fields: { vhost: '/' } },
  },
  pause: { queue: FROM_LIST, options: { fields: { vhost: '/' } } },
  resume: { queue: FROM_LIST, options: { fields: { vhost: '/' } } },
  retryNow: { queue: FROM_LIST, options: { fields: { vhost: '/' } } },
};
