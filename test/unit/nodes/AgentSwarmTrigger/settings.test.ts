import {
  type IDataObject,
  type INodeParameters,
  type INodeProperties,
  type INodeTypes,
  type ITriggerFunctions,
  NodeHelpers,
  Workflow,
} from 'n8n-workflow';

import { triggerDescription } from '../../../../nodes/AgentSwarmTrigger/description';
import { DEFAULTS } from '../../../../nodes/AgentSwarmTrigger/defaults';
import { consumerOptions } from '../../../../nodes/AgentSwarmTrigger/options';
import {
  readConsumerSettings,
  readStoreInput,
  readTestJson,
} from '../../../../nodes/AgentSwarmTrigger/settings';
import { LEGACY_TRIGGER } from '../../../../nodes/lib/legacyForms/descriptions';
import { flattenFields, propertiesOf } from '../../../../nodes/lib/forms/fields';
import { atPath } from '../../../../nodes/lib/forms/parameters';
import { descriptionOf } from '../../../support/nodes/nodeTypes';
import { triggerParameters } from '../../../support/nodes/nodeParameters';
import { enableExpressions } from '../../../support/nodes/expressions';

beforeAll(enableExpressions);

const form = (parameters: object, typeVersion = 2.1): ITriggerFunctions =>
  ({
    getNode: () => ({ typeVersion }),
    getNodeParameter: (path: string, otherwise: unknown) =>
      atPath(parameters, path.split('.')) ?? otherwise,
  }) as never;
const read = (parameters: IDataObject = {}) =>
  readConsumerSettings(form({ queue: 'work', ...parameters }));

/** Saves and loads the parameters as n8n does, which removes hidden fields and fills in defaults. */
function readSaved(typeVersion: number, parameters: INodeParameters) {
  const description = descriptionOf('agentSwarmTrigger');
  const pass = (values: INodeParameters, withDefaults: boolean) =>
    NodeHelpers.getNodeParameters(
      description.properties,
      values,
      withDefaults,
      false,
      { typeVersion },
      description,
    ) ?? {};
  return readConsumerSettings(
    form(pass(pass({ queue: 'work', ...parameters }, false), true), typeVersion),
  );
}

const collections = LEGACY_TRIGGER.properties(triggerDescription.properties).filter(
  ({ type, isNodeSetting }) => type === 'collection' && !isNodeSetting,
);

/** The options of trigger version 2, each with the name of its collection. Rate limit options are excluded. */
const options = collections
  .filter(({ name }) => name !== 'options')
  .flatMap((group) =>
    (group.options as INodeProperties[]).map((option) => ({ ...option, group: group.name })),
  );

test("the form's defaults match the engine's, even when options are added at their default values", () => {
  const topology = { ...DEFAULTS.topology, queue: 'work' };
  const retry = {
    ...DEFAULTS.retry,
    skipsFutile: false,
    atDailyQuota: 'snooze',
    retriesQuickly: false,
  };
  expect(read()).toEqual({
    ...DEFAULTS,
    topology,
    retry,
    batchesPerTenant: false,
    runsResends: false,
  });
  for (const { group, name, default: given } of options) {
    expect(read({ [group]: { [name]: given } as IDataObject })).toEqual(read());
  }
  const { rateLimit: _needsName, ...others } = consumerOptions;
  for (const { name, default: given } of propertiesOf(others)) {
    expect(readSaved(3, { options: { [name]: given } })).toEqual(read());
  }
});

test('no two options have the same name, because they are read by name alone', () => {
  const names = flattenFields(propertiesOf(consumerOptions))
    .filter(({ type }) => type !== 'fixedCollection')
    // A field with a new default has twins for the older versions, which list their versions.
    .filter(({ displayOptions }) => typeof displayOptions?.show?.['@version']?.[0] !== 'number')
    .map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
});

test.each([
  [3, undefined, true],
  [3, false, false],
  [3, 'no', false],
  [2.1, true, false],
])(
  'task input is stored by default, but only from version 3 on (version %d, Store Input: %s, stored: %s)',
  (typeVersion, storeInput, stores) => {
    expect(readStoreInput(form({ options: { storeInput } }, typeVersion))).toBe(stores);
  },
);

/** Non-default test values. Options not listed here are tested with their maximum value. */
const OTHER_VALUES: IDataObject = {
  batchSize: 2,
  nonRetryableStatuses: '404',
  exchange: 'other',
  exchangeType: 'direct',
  routingKeys: 'other',
  bindingHeaders: '{"kind": "other"}',
  topology: 'verify',
  deadQueue: 'other',
  deadExchange: 'other',
  ifKeyReused: 'dead_letter',
  priorities: true,
  tenantWeights: '{"other": 2}',
  tenantFrom: 'routing_key',
  dataSchema: '{"required": ["other"]}',
  cleanData: true,
  conversationFrom: 'headers.other',
  textFrom: 'data.other',
  ifMessageComes: 'start_again',
};
/** For each collection, the options that must be set before its other options take effect. */
const NEEDED: IDataObject = {
  conversations: { conversationFrom: 'data.chat' },
  queueAndExchange: { exchange: 'tasks' },
  messages: { dataSchema: '{"required": ["city"]}' },
};

test.each(options.map((option) => [option.displayName, option] as const))(
  'the %s option changes the consumer settings',
  (_label, { group, name, typeOptions }) => {
    const value = OTHER_VALUES[name] ?? typeOptions?.maxValue;
    const needed = NEEDED[group] as IDataObject;
    const changed = read({ [group]: { ...needed, [name]: value } });
    expect(changed).not.toEqual(read({ [group]: needed }));
  },
);

test('moving an option into the Options list of version 2.1 does not change its effect', () => {
  const common = collections.find(({ name }) => name === 'options')?.options as INodeProperties[];
  expect(common.length).toBeGreaterThan(5);
  for (const { name } of common) {
    const { group = '', typeOptions } = options.find((option) => option.name === name) ?? {};
    const needed = NEEDED[group] as IDataObject;
    const changed = { ...needed, [name]: OTHER_VALUES[name] ?? typeOptions?.maxValue };
    // Enable conversations only when testing a conversation option. Some other options cannot be used with them.
    const others = group === 'conversations' ? NEEDED : { ...NEEDED, conversations: {} };
    expect(read({ ...others, options: changed })).toEqual(read({ ...others, [group]: changed }));
  }
});

/** For each conditional option, the values that make it visible in version 3. */
const SHOWN_BY: Record<string, object> = {
  bindingHeaders: { exchangeType: 'headers' },
  tenantWeights: { fairQueues: 2 },
};

test.each([
  ...options
    .filter(({ name }) => name !== 'maxHoldSeconds')
    .map(({ group, name, typeOptions }) => ({
      ...(NEEDED[group] as object),
      ...SHOWN_BY[name],
      [name]: OTHER_VALUES[name] ?? typeOptions?.maxValue,
    })),
  { ifRunFails: 'dead_letter', maxAttempts: 20, initialBackoffSeconds: 1 },
  { rateLimit: 'llm', mode: 'reserve', requests: 2, initialLimits: { requestsPerMinute: 5 } },
])('a saved trigger with %j has the same settings in every version', (fields) => {
  const [newest, ...earlier] = [4, 3, 2.1, 2, 1].map((version) =>
    readSaved(version, triggerParameters(fields, version)),
  );
  expect(newest).not.toEqual(read());
  // Compare with `toMatchObject`, because version 3 adds a keyword to Data Schema.
  for (const settings of earlier) {
    const retry = { ...settings.retry, skipsFutile: true };
    expect(newest).toMatchObject({ ...settings, retry, batchesPerTenant: true, runsResends: true });
  }
});

const withRateLimit = (more: IDataObject) => ({
  rateLimit: { chosen: { rateLimit: { __rl: true, mode: 'name', value: ' openai ' }, ...more } },
});

test.each<[title: string, given: IDataObject, settings: object]>([
  [
    'time units',
    {
      ifRunFails: 'dead_letter',
      retries: {
        maxAttempts: 7,
        initialBackoffSeconds: 0.5,
        backoffMultiplier: 2,
        maxBackoffMinutes: 2,
        nonRetryableStatuses: ' 404,  410 ',
        maxSnoozes: 3,
        maxSnoozeHours: 0.5,
      },
      leasesAndTimeouts: { maxWaitHours: 48, maxHoldSeconds: 5 },
    },
    {
      retry: {
        ifRunFails: 'dead_letter',
        attempts: 7,
        baseMs: 500,
        factor: 2,
        capMs: 120_000,
        nonRetryableStatuses: [404, 410],
        snoozes: 3,
        maxSnoozeMs: 1_800_000,
      },
      waitLimitMs: 172_800_000,
      holdMs: 5000,
    },
  ],
  [
    'messages from external publishers',
    {
      messageFormat: 'any',
      taskIdFrom: 'data.id',
      intentFrom: '',
      intent: 'sync',
      messages: { maxMessageKib: 64 },
    },
    {
      message: {
        format: 'any',
        taskIdFrom: 'data.id',
        intentFrom: '',
        intent: 'sync',
        maxBytes: 65_536,
      },
    },
  ],
  [
    'no non-retryable status',
    { retries: { nonRetryableStatuses: '' } },
    { retry: { nonRetryableStatuses: [] } },
  ],
  [
    'a single status',
    { retries: { nonRetryableStatuses: 404 } },
    { retry: { nonRetryableStatuses: [404] } },
  ],
  [
    'fair queues',
    { prioritiesAndTenants: { fairQueues: 8, tenantWeights: '{"team-a": 3}' } },
    { lanes: 8, weights: { 'team-a': 3 } },
  ],
  [
    'a rate limit with defaults',
    withRateLimit({}),
    {
      rateLimit: {
        name: 'openai',
        use: 'wait_while_blocked',
        estimate: { requests: 1, input: 0, output: 0 },
        maxPerTask: 0.5,
      },
    },
  ],
  [
    'a rate limit',
    withRateLimit({
      mode: 'reserve',
      maxSharePercent: 20,
      requests: 3,
      inputTokens: 500,
      outputTokens: 60,
      initialLimits: { requestsPerMinute: 600, tokensPerMinute: '90000' },
    }),
    {
      rateLimit: {
        use: 'reserve',
        estimate: { requests: 3, input: 500, output: 60 },
        maxPerTask: 0.2,
        initialLimits: { minute: { requests: 600, total: 90_000 }, guardMs: 2000 },
      },
    },
  ],
])('form values are converted to consumer settings: %s', (_title, given, settings) => {
  expect(read(given)).toMatchObject(settings);
});

const tenants = (prioritiesAndTenants: IDataObject) => ({ prioritiesAndTenants });
const retries = (given: IDataObject) => ({ retries: given });
const talk = (given: IDataObject) => ({
  conversations: { conversationFrom: 'data.chat', ...given },
});

test.each<[field: string, given: IDataObject]>([
  ['If the Execution Fails', { ifRunFails: 'ask me' }],
  ['Max Attempts', retries({ maxAttempts: 0 })],
  ['Initial Backoff (Seconds)', retries({ initialBackoffSeconds: -1 })],
  ['Backoff Multiplier', retries({ backoffMultiplier: 0.5 })],
  ['Max Backoff (Minutes)', retries({ maxBackoffMinutes: 10_000 })],
  ['Non-Retryable HTTP Statuses', retries({ nonRetryableStatuses: '404, many' })],
  ['Non-Retryable HTTP Statuses', retries({ nonRetryableStatuses: '200' })],
  ['Max Snoozes', retries({ maxSnoozes: -1 })],
  ['Max Snooze Time (Hours)', retries({ maxSnoozeHours: 0 })],
  ['Max Wait at a Wait Node (Hours)', { leasesAndTimeouts: { maxWaitHours: 1000 } }],
  ['Max Hold Time (Seconds)', { leasesAndTimeouts: { maxHoldSeconds: 601 } }],
  ['Batch Size', { batching: { batchSize: 20 } }],
  ['Task ID Path', { messageFormat: 'any', taskIdFrom: 'order.id' }],
  ['Data Schema', { messages: { dataSchema: '{"type": "text"}' } }],
  ['Data Schema', { messages: { dataSchema: '[]' } }],
  ['Conversation ID Path', talk({ conversationFrom: 'chat_id' })],
  ['Max Wait (Seconds)', talk({ longestWaitSeconds: 601 })],
  ['If a Key Is Reused', { ...talk({}), deduplication: { ifKeyReused: 'dead_letter' } }],
  ['Batch Size', { ...talk({ ifMessageComes: 'start_again' }), batching: { batchSize: 2 } }],
  ['Fair Queues', tenants({ fairQueues: 1 })],
  ['Tenant Weights', tenants({ tenantWeights: '{"team-a": 0}' })],
  ['Tenant Weights', tenants({ tenantWeights: '{' })],
  ['Rate Limit', withRateLimit({ rateLimit: { mode: 'list', value: '' } })],
  ['Rate Limit Mode', withRateLimit({ mode: 'sometimes' })],
  ['Requests per Task', withRateLimit({ mode: 'reserve', requests: -1 })],
  ['Requests per Minute', withRateLimit({ initialLimits: { requestsPerMinute: 0 } })],
  ['Safety Margin (Seconds)', withRateLimit({ initialLimits: { safetyMarginSeconds: 200 } })],
  ['Input Tokens per Day', withRateLimit({ initialLimits: { inputTokensPerDay: 'many' } })],
  ['Queue', { queue: '' }],
  ['Queue', { queue: ' ' }],
  ['Queue', { queue: { __rl: true, mode: 'name', value: '' } }],
])('an invalid value is rejected with an error that names its field (%s: %j)', (field, given) => {
  expect(() => read(given)).toThrow(expect.objectContaining({ name: 'ValidationError', field }));
});

test('Test JSON is used only when Test Data is set to Custom JSON, and must be valid JSON', () => {
  const testJson = '{"task_id": "1"}';
  expect(readTestJson(form({ testData: 'json', testJson }))).toEqual({ task_id: '1' });
  expect(readTestJson(form({ testJson }))).toBeUndefined();
  expect(() => readTestJson(form({ testData: 'json', testJson: '{' }))).toThrow(
    /^Test JSON is not JSON/,
  );
});

test('Test JSON with 20,000 levels is rejected by name', () => {
  const testJson = '['.repeat(20_000) + ']'.repeat(20_000);
  expect(() => readTestJson(form({ testData: 'json', testJson }))).toThrow(
    'Test JSON is nested too deeply',
  );
});

/** Evaluates the subtitle that the editor shows below the trigger node. */
function subtitleOf(queue: INodeParameters['queue']): unknown {
  const nodeTypes = {
    getByNameAndVersion: () => ({ description: triggerDescription }),
  } as unknown as INodeTypes;
  const position: [number, number] = [0, 0];
  const own = { id: '1', name: 'Trigger', type: 'trigger', typeVersion: 1, position };
  const nodes = [{ ...own, parameters: { queue } as INodeParameters }];
  const flow = new Workflow({ nodes, connections: {}, active: false, nodeTypes });
  const node = flow.getNode('Trigger');
  const { subtitle } = triggerDescription;
  return node && flow.expression.getSimpleParameterValue(node, subtitle, 'internal', {});
}

test.each([
  ['text', 'work'],
  ['a choice from the list', { __rl: true, mode: 'list', value: 'work', cachedResultName: 'work' }],
  ['a name', { __rl: true, mode: 'name', value: 'work' }],
  ['hand-written JSON', { mode: 'name', value: 'work' }],
])("a queue given as %s is read and shown as the node's subtitle", (_how, queue) => {
  expect(read({ queue }).topology.queue).toBe('work');
  expect(subtitleOf(queue as INodeParameters['queue'])).toBe('work');
});

test.each([
  [3, false],
  [4, true],
])('in version %d, whether batches are per tenant is %s', (version, batchesPerTenant) => {
  expect(readConsumerSettings(form({ queue: 'work' }, version))).toMatchObject({
    batchesPerTenant,
  });
});

test('an unknown value of Retry From is refused with its choices', () => {
  const node = { typeVersion: 4, parameters: triggerParameters({ retryFrom: 'last' }, 4) };
  const context = { ...form({ queue: 'work' }, 4), getNode: () => node as never };
  expect(() => readConsumerSettings(context)).toThrow('Retry From is not one of its choices');
});

test.each<[version: number, typed: unknown, prefetch: number, isAutomatic: boolean]>([
  [5, undefined, 99, true],
  [5, null, 99, true],
  [5, ' Automatic', 99, true],
  [5, 10, 10, false],
  [5, '500', 500, false],
  [4, undefined, 10, false],
  [4, '', 10, false],
  [4, 'auto', 99, true],
  [2, undefined, 10, false],
])(
  'in version %s, Parallel Tasks %j is a prefetch of %i',
  (version, typed, prefetch, isAutomatic) => {
    const settings = readSaved(version, (typed === undefined ? {} : { prefetch: typed }) as never);
    expect([settings.prefetch, !!settings.isPrefetchAutomatic]).toEqual([prefetch, isAutomatic]);
  },
);

test('a batch that an automatic Parallel Tasks could never fill is refused', () => {
  expect(() => readSaved(5, triggerParameters({ batchSize: 100 }))).toThrow(
    'Batch Size is larger than 99, so Parallel Tasks needs a number',
  );
  expect(readSaved(5, triggerParameters({ batchSize: 50 })).batchSize).toBe(50);
});

test.each([
  [5, {}, true],
  [5, { quickRetries: false }, false],
  [4, {}, false],
  [4, { quickRetries: true }, true],
])('in version %s with %j, Quick Retries is %s', (version, fields, isOn) => {
  expect(readSaved(version, triggerParameters(fields, version)).retry.retriesQuickly).toBe(isOn);
});
