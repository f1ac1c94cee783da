import { alertChoices } from '../forms/alertChoices';
import { type FrozenForm, ifSet, inSettings } from './frozenForm';

const ALERTS_OF_VERSION_1 = [
  'too_many_tasks',
  'tasks_too_old',
  'no_consumers',
  'outage',
  'dead_letters',
  'stalled',
  'rate_limit_blocked',
  'rate_limit_used_up',
  'redis_unavailable',
  'rabbitmq_unavailable',
];

export const MONITOR_TRIGGER: FrozenForm = {
  watch: {
    default: ALERTS_OF_VERSION_1,
    choices: Object.keys(alertChoices),
    newDefault: {
      since: 'watchesBudgets',
      value: [...ALERTS_OF_VERSION_1, 'budget_almost_used', 'budget_used_up'],
    },
  },
  queues: '',
  rateLimits: '',
  pageUrl: { default: '', from21: 'new' },
  options: {
    fields: {
      maxWaitingTasks: 1000,
      maxTaskAgeMinutes: 60,
      alertAfterSeconds: 30,
      stalledAfterMinutes: 30,
      pageUrl: ifSet(''),
      resolveAfterSeconds: inSettings(60),
      resolveBelowPercent: inSettings(80),
      deadLettersResolvedAfterMinutes: inSettings(10),
      rateLimitUsedUpAfterMinutes: inSettings(15),
      checkIntervalSeconds: inSettings(15),
    },
  },
};
