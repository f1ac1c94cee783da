import { LIMITS } from './common';
import { type FrozenForm } from './frozenForm';

const hint =
  'In this node version, the budget resets in UTC, unless the trigger meters LLM requests';

export const CHAT_MODEL: FrozenForm = {
  rateLimit: { type: 'resourceLocator', default: { mode: 'name', value: '' } },
  limits: { fields: LIMITS },
  ifFull: { default: 'wait', choices: ['fail', 'wait'] },
  maxWaitMinutes: { default: 10, show: { ifFull: ['wait'] } },
  reuseAnswers: { default: false, newDefault: { since: 'reusesResponses', value: true } },
  budget: {
    fields: {
      maxCostPerTask: 1,
      maxCostPerSwarm: 5,
      maxCostPerDay: { default: 10, hint },
      maxCostPerMonth: { default: 200, hint },
      maxCostPerTenant: { default: 1, hint },
      maxCostPerTenantMonth: { default: 20, hint },
      ifUsedUp: { default: 'dead_letter', choices: ['dead_letter', 'next_day'] },
      name: '',
    },
  },
  prices: {
    label: 'Prices',
    from21: 'settings',
    fields: { input: 0, cachedInput: 0, cacheWrite: 0, cacheWriteHour: 0, output: 0, webSearch: 0 },
  },
  options: {
    from21: 'settings',
    fields: { maxOutputTokens: 4096, tenant: '={{ $json.tenant }}', charsPerToken: 4 },
  },
};
