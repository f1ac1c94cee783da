import { type FrozenField, type FrozenForm, inSettings } from './frozenForm';

/* Fields shared by several legacy forms (node versions 1 to 2.1). */

export const BY_NAME: FrozenField = {
  type: 'resourceLocator',
  default: { mode: 'name', value: '' },
  required: true,
};

export const FROM_LIST: FrozenField = {
  type: 'resourceLocator',
  default: { mode: 'list', value: '' },
  required: true,
};

export const EMPTY_JSON: FrozenField = { type: 'json', default: '{}' };

export const AGENT_ACCESS: FrozenField = inSettings({
  default: 'own',
  choices: ['everything', 'own'],
});

export const LIMITS: FrozenForm = {
  requestsPerMinute: 60,
  tokensPerMinute: 60000,
  inputTokensPerMinute: 60000,
  outputTokensPerMinute: 60000,
  requestsPerDay: 60,
  tokensPerDay: 60000,
  inputTokensPerDay: inSettings(60000),
  outputTokensPerDay: inSettings(60000),
  maxConcurrentCalls: 10,
  strict: inSettings(false),
  maxTenantSharePercent: 100,
  adaptiveConcurrency: inSettings(true),
  safetyMarginSeconds: inSettings(2),
};

export const DESTINATION: FrozenForm = {
  destination: { default: 'queue', choices: ['exchange', 'queue'] },
  queue: {
    ...BY_NAME,
    show: { destination: ['queue'] },
    from21: { default: { mode: 'list', value: '' } },
  },
  exchange: { default: '', required: true, show: { destination: ['exchange'] } },
};
