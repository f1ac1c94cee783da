import { fromAi } from '../forms/toolFields';
import { AGENT_ACCESS, BY_NAME, EMPTY_JSON } from './common';
import { type FrozenField, type FrozenForm, type FrozenOperations, inSettings } from './frozenForm';

const QUEUE: FrozenField = { ...BY_NAME, from21: { default: { mode: 'list', value: '' } } };

const FILTERS: FrozenForm = {
  cause: '',
  error: '',
  intent: '',
  key: '',
  newerThanMinutes: 60,
  olderThanMinutes: 60,
  reasons: {
    default: [],
    choices: [
      'budget_exceeded',
      'canceled_by_user',
      'crash_loop',
      'dead_lettered_by_workflow',
      'deadline_exceeded',
      'delivery_limit',
      'exceeds_rate_limit',
      'execution_failed',
      'expired',
      'idempotency_key_conflict',
      'internal_error',
      'invalid_data',
      'invalid_header',
      'invalid_message',
      'max_attempts_exceeded',
      'max_snoozes_exceeded',
      'not_json',
      'not_utf8',
      'payload_not_found',
      'maxlen',
      'rejected',
      'result_not_stored',
      'run_timeout',
      'too_large',
      'wait_timeout',
    ],
  },
  tenant: '',
};

const SELECTION: FrozenForm = {
  deadLetters: { default: 'ids', choices: ['all', 'ids', 'filters'] },
  deadLetterIds: {
    default: '={{ $json.id ?? null }}',
    required: true,
    show: { deadLetters: ['ids'] },
    toolDefault: fromAi('dead_letter_id', 'Id of the failed task, from the list of failed tasks'),
  },
  filters: { show: { deadLetters: ['filters'] }, fields: FILTERS },
};

export const DEAD_LETTER: FrozenOperations = {
  discard: {
    queue: QUEUE,
    ...SELECTION,
    options: {
      from21: { default: { dryRun: false } },
      fields: {
        deadQueue: inSettings(''),
        reach: AGENT_ACCESS,
        allSources: false,
        dryRun: true,
        maxDeadLetters: 100,
      },
    },
  },
  getDeadLetter: {
    queue: QUEUE,
    deadLetterId: {
      default: '={{ $json.id ?? null }}',
      required: true,
      toolDefault: fromAi('dead_letter_id', 'Id of the failed task, from the list of failed tasks'),
    },
    options: { fields: { deadQueue: inSettings(''), reach: AGENT_ACCESS } },
  },
  getMany: {
    queue: QUEUE,
    output: { default: 'deadLetters', choices: ['counts', 'deadLetters'] },
    returnAll: { default: false, show: { output: ['deadLetters'] } },
    limit: { default: 50, show: { output: ['deadLetters'], returnAll: [false] }, toolDefault: 20 },
    simple: { default: true, show: { output: ['deadLetters'] } },
    filters: { fields: FILTERS },
    options: { fields: { deadQueue: inSettings(''), reach: AGENT_ACCESS } },
  },
  replay: {
    queue: QUEUE,
    ...SELECTION,
    retriedNotice: { type: 'notice', default: '', show: { deadLetters: ['all'] } },
    options: {
      from21: { default: { dryRun: false } },
      fields: {
        deadQueue: inSettings(''),
        reach: AGENT_ACCESS,
        dryRun: true,
        maxDeadLetters: 100,
        edit: EMPTY_JSON,
        perSecond: inSettings(10),
        destinationQueue: '',
        withoutDeadline: true,
      },
    },
  },
};
