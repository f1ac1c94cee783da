import { fromAi } from '../forms/toolFields';
import { since } from '../forms/versions';
import { DESTINATION, EMPTY_JSON, FROM_LIST } from './common';
import {
  type FrozenField,
  type FrozenForm,
  type FrozenOperations,
  ifSet,
  inSettings,
} from './frozenForm';

const BY_KEY: FrozenForm = {
  queue: { ...FROM_LIST, show: { task: ['key'] } },
  key: {
    default: '={{ $json.key }}',
    required: true,
    show: { task: ['key'] },
    toolDefault: fromAi('key', 'Key of the task, as the dispatch returned it'),
  },
};

const TARGET_OPTIONS: FrozenForm = {
  reach: inSettings({ default: 'own', choices: ['everything', 'own'], show: { '/task': ['key'] } }),
  client: { default: '', show: { '/task': ['key'] } },
  delivery: inSettings({ default: '', show: { '/task': ['delivery'] } }),
  keyType: {
    default: 'auto',
    choices: ['auto', 'chat', 'ref', 'task_id', 'key'],
    show: { '/task': ['key'] },
  },
  tenant: { default: '', show: { '/task': ['key'] } },
  vhost: inSettings({ default: '/', show: { '/task': ['key'] } }),
};

const REASON: FrozenField = {
  default: '',
  toolDefault: fromAi('reason', 'The reason in one sentence, for the person who reads it'),
};

export const TASK: FrozenOperations = {
  cancel: {
    task: { default: 'delivery', choices: ['key', 'delivery'], toolDefault: 'key' },
    ...BY_KEY,
    stopExecution: { default: true, show: since('cancelStopsExecution') },
    options: { fields: { ...TARGET_OPTIONS, includeResult: false } },
  },
  complete: {
    result: {
      ...EMPTY_JSON,
      toolDefault: fromAi('result', 'The complete result of the task: JSON or plain text'),
    },
    options: {
      fields: { delivery: inSettings(''), resultSchema: EMPTY_JSON, includeResult: false },
    },
  },
  deadLetter: {
    reason: REASON,
    options: { fields: { delivery: inSettings(''), includeResult: false } },
  },
  dispatch: {
    ...DESTINATION,
    intent: {
      default: 'process',
      toolDefault: fromAi('intent', 'What to do, in one word such as summarise'),
    },
    ref: {
      default: '',
      toolDefault: fromAi('ref', 'URL, row or file to work on. Empty when data has it.', {
        fallback: '',
      }),
    },
    data: {
      type: 'json',
      default: '={{ $json }}',
      toolDefault: fromAi('data', 'What the agent needs to know: a small JSON object', {
        fallback: '{}',
      }),
    },
    deduplicateBy: { default: 'content', choices: ['content', 'custom', 'task_id'] },
    runEqualItems: {
      default: false,
      show: { deduplicateBy: ['content'] },
      newDefault: { since: 'runsIdenticalItems', value: true },
    },
    customKey: { default: '', required: true, show: { deduplicateBy: ['custom'] } },
    options: {
      from21: { default: { taskId: '' } },
      fields: {
        taskId: '',
        tenant: '',
        delaySeconds: 60,
        callbackUrl: '',
        priority: 0,
        notBefore: inSettings(''),
        deadline: inSettings(''),
        groupId: inSettings(''),
        headers: inSettings(EMPTY_JSON),
        routingKey: inSettings(''),
        estimate: inSettings({
          type: 'json',
          default: '{\n  "requests": 1,\n  "input_tokens": 2000,\n  "output_tokens": 500\n}',
        }),
        dataSchema: inSettings(EMPTY_JSON),
        cleanData: inSettings(false),
        maxQueueLength: inSettings(10000),
        maxRounds: inSettings(20),
        offloadAboveKib: inSettings(48),
        ttlHours: inSettings(168),
        traceparent: inSettings(''),
      },
    },
  },
  extendLease: {
    durationSeconds: 300,
    options: { fields: { delivery: inSettings(''), includeResult: false } },
  },
  fail: {
    message: { default: '', toolDefault: fromAi('message', 'What went wrong, in one sentence') },
    httpStatus: '',
    options: { fields: { delivery: inSettings(''), retryAfterSeconds: 60, includeResult: false } },
  },
  fanOut: {
    childrenFrom: { default: 'items', choices: ['items', 'list'], toolDefault: 'list' },
    children: {
      type: 'json',
      default: '[]',
      required: true,
      show: { childrenFrom: ['list'] },
      toolDefault: fromAi(
        'children',
        'The parts, a list of objects: intent (what to do, one word), ref (what to work on, such as a URL), data (an object with what the agent needs to know)',
        { type: 'json' },
      ),
    },
    ...DESTINATION,
    intent: 'process',
    ref: { default: '', show: { childrenFrom: ['items'] } },
    data: { type: 'json', default: '={{ $json }}', show: { childrenFrom: ['items'] } },
    joinWhen: { default: 'all', choices: ['all', 'at_least', 'first_success'] },
    minSuccesses: { default: 1, required: true, show: { joinWhen: ['at_least'] } },
    joinQueue: { default: '', from21: 'new' },
    options: {
      fields: {
        deadlineMinutes: 1440,
        maxCostPerSwarm: 5,
        joinIntent: 'join',
        joinData: EMPTY_JSON,
        joinQueue: ifSet(''),
        tenant: '',
        priority: 0,
        maxChildren: inSettings(10000),
        maxDepth: inSettings(5),
        maxRounds: inSettings(20),
        groupId: inSettings(''),
        dataSchema: inSettings(EMPTY_JSON),
        cleanData: inSettings(false),
        childFields: inSettings({
          default: [],
          choices: ['priority', 'tenant'],
          show: { '/childrenFrom': ['list'] },
        }),
        childQueues: inSettings({ default: '', show: { '/childrenFrom': ['list'] } }),
        traceparent: inSettings(''),
        delivery: inSettings(''),
      },
    },
  },
  get: {
    task: { default: 'delivery', choices: ['key', 'delivery'], toolDefault: 'key' },
    ...BY_KEY,
    options: { fields: TARGET_OPTIONS },
  },
  handOff: {
    ...DESTINATION,
    intent: '',
    note: {
      default: '',
      toolDefault: fromAi('note', 'What the next agent needs to know, in one or two sentences'),
    },
    data: {
      ...EMPTY_JSON,
      toolDefault: fromAi('data', 'What you have found out: a small JSON object', {
        fallback: '{}',
      }),
    },
    options: { fields: { delivery: inSettings(''), priority: 0, includeResult: false } },
  },
  reportProgress: {
    message: {
      default: '',
      toolDefault: fromAi('message', 'What is done or comes next, in one short sentence'),
    },
    percent: {
      default: '',
      toolDefault: fromAi('percent', 'How much is done, from 0 to 100, if you know it', {
        fallback: '',
      }),
    },
    options: { fields: { delivery: inSettings(''), includeResult: false } },
  },
  retryLater: {
    reason: REASON,
    countsAsAttempt: false,
    options: { fields: { delivery: inSettings(''), delayMinutes: 5, includeResult: false } },
  },
  retryNow: {
    task: { default: 'key', choices: ['key', 'delivery'], toolDefault: 'key' },
    ...BY_KEY,
    options: { fields: TARGET_OPTIONS },
  },
};
