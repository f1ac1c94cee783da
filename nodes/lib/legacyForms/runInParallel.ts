import { DESTINATION, EMPTY_JSON } from './common';
import { type FrozenForm, inSettings } from './frozenForm';

export const RUN_IN_PARALLEL: FrozenForm = {
  childrenFrom: { default: 'items', choices: ['items', 'list'] },
  children: {
    type: 'json',
    default: '={{ $json.output ?? $json.text }}',
    required: true,
    show: { childrenFrom: ['list'] },
  },
  ...DESTINATION,
  intent: 'process',
  ref: { default: '', show: { childrenFrom: ['items'] } },
  data: { type: 'json', default: '={{ $json }}', show: { childrenFrom: ['items'] } },
  joinWhen: { default: 'all', choices: ['all', 'at_least', 'first_success'] },
  minSuccesses: { default: 1, required: true, show: { joinWhen: ['at_least'] } },
  options: {
    fields: {
      deadlineMinutes: 1440,
      failUnlessAllDone: false,
      maxCostPerSwarm: 5,
      tenant: '',
      priority: 0,
      maxChildren: inSettings(10000),
      maxDepth: inSettings(5),
      maxRounds: inSettings(20),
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
};
