import { LIMITS } from './common';
import { type FrozenForm } from './frozenForm';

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
      maxCostPerDay: 10,
      maxCostPerMonth: 200,
      maxCostPerTenant: 1,
      maxCostPerTenantMonth: 20,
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
