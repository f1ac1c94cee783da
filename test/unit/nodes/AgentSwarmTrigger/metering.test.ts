import { checkMeteringForm, readMeteringPlan } from '../../../../nodes/AgentSwarmTrigger/metering';
import { storePlan } from '../../../../nodes/lib/executions/meteringPlan';
import { swarmLimitOf } from '../../../../nodes/lib/executions/swarm';
import { atPath } from '../../../../nodes/lib/forms/parameters';
import { priceFields } from '../../../../nodes/lib/metering/priceFields';
import { DOLLAR } from '../../../../src';
import { triggerParameters } from '../../../support/nodes/nodeParameters';

type Values = Record<string, unknown>;
import { tokenFor } from '../../../support/nodes/tasks';

const ITEMS = [
  { json: { tenant: 'acme', limit: 1, swarm: { delivery: tokenFor('first') } } },
  { json: { limit: '0,50 $', swarm: { delivery: tokenFor('second') } } },
];

/** Mocks a trigger's context, in which the expression `={{ name }}` evaluates to the item's `name` field. */
function trigger(fields: Values, typeVersion = 3) {
  const parameters = triggerParameters(fields, typeVersion);
  const evaluate = (value: unknown, json: Values): unknown => {
    if (typeof value === 'string' && value.startsWith('=')) return json[value.slice(4, -3)];
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([name, one]) => [name, evaluate(one, json)]),
    );
  };
  return {
    runExecutionData: { executionData: { contextData: {} } },
    getNode: () => ({ name: 'Trigger', typeVersion, parameters }),
    getInstanceId: () => 'instance',
    getTimezone: () => 'Asia/Tokyo',
    getWorkflow: () => ({ id: 'workflow' }),
    getNodeParameter: (name: string, index: number, otherwise: unknown, raw?: object) =>
      (raw
        ? atPath(parameters, name.split('.'))
        : evaluate(atPath(parameters, name.split('.')), ITEMS[index]?.json ?? {})) ?? otherwise,
  } as never;
}

const planWith = (parameters: Values, version?: number) =>
  readMeteringPlan(trigger(parameters, version), ITEMS);

test('metering is on by default in version 3, and off in earlier versions or when Meter LLM Requests is off', () => {
  expect(planWith({}, 3)).toMatchObject({
    reusesResponses: true,
    timeZone: 'Asia/Tokyo',
    prices: [],
  });
  expect(planWith({}, 2.1)).toBeUndefined();
  expect(planWith({ meterRequests: false })).toBeUndefined();
  expect(planWith({ meterRequests: 'false' })).toBeUndefined();
});

test('leaving Max Output Tokens empty gives the same metering settings as omitting the field', () => {
  expect(planWith({ maxOutputTokens: null })).toEqual(planWith({}));
  expect(planWith({ maxOutputTokens: 100, reuseAnswers: false })).toMatchObject({
    maxOutputTokens: 100,
    reusesResponses: false,
  });
});

test('each task in a batch gets a budget evaluated from its own item and named after the workflow', () => {
  expect(planWith({ budget: { maxCostPerTask: '={{ limit }}' } })?.tasks).toMatchObject([
    { delivery: tokenFor('first'), tenant: 'acme', budget: { perTask: DOLLAR, name: 'workflow' } },
    { delivery: tokenFor('second'), budget: { perTask: DOLLAR / 2, declaredBy: 'Trigger' } },
  ]);
});

test('a budget expression that returns no value is an error rather than an unlimited budget', () => {
  expect(() => planWith({ budget: { maxCostPerDay: '={{ missing }}' } })).toThrow(
    'Max Cost per Day has an expression that returned no value',
  );
});

test("a fan-out inherits the trigger's Max Cost per Swarm", () => {
  const context = trigger({ budget: { maxCostPerSwarm: 3 } });
  expect(swarmLimitOf(context, 0)).toBeUndefined();
  storePlan(context, readMeteringPlan(context, ITEMS.slice(0, 1)) as never);
  expect(swarmLimitOf(context, 0)).toBe(3 * DOLLAR);
});

const price = (model: string, input: unknown = 1) => ({ model, input, output: 2 });

test('model names in Prices are trimmed, lowercased and stripped of a "models/" prefix', () => {
  expect(planWith({ prices: { models: [price(' Models/Own-1 ', '$0.25')] } })?.prices).toEqual([
    { model: 'own-1', input: 0.25, output: 2 },
  ]);
});

const limited = (...rows: [model: string, limits?: object][]) => ({
  modelLimits: { models: rows.map(([model, limits]) => ({ model, limits })) },
});

test('Model Limits are read per model, and an edit changes the setup of their owner', () => {
  const limitsWith = (requestsPerMinute: unknown) =>
    planWith(limited([' Models/Gemini-1 ', { requestsPerMinute }]))?.limits;
  expect(limitsWith('1,000')).toMatchObject({
    models: [{ model: 'gemini-1', limits: { minute: { requests: 1000 } } }],
    owner: { node: 'Trigger', model: { id: limitsWith(5)?.owner.model.id } },
  });
  expect(limitsWith(6)?.owner.model.setup).not.toBe(limitsWith(5)?.owner.model.setup);
});

test.each([
  [limited(['', { strict: true }]), 'Model is empty in Model Limits'],
  [limited(['own', {}]), 'Model Limits has no limit for "own"'],
  [limited(['own', { requestsPerMinute: 0 }]), 'Requests per Minute'],
  [limited(['own', { strict: true }], ['Own', { strict: true }]), 'lists "own" twice'],
  [{ budget: { maxCostPerTask: 'a lot' } }, 'Max Cost per Task is not a'],
  [{ maxWaitMinutes: -1 }, 'Max Wait (Minutes) is out of range'],
  [{ prices: { models: [price(' ')] } }, 'Model is empty in Prices'],
  [{ prices: { models: [price('own', '')] } }, 'Input Price is missing for "own"'],
  [{ prices: { models: [price('own', priceFields.input.default)] } }, 'Input Price is missing'],
  [{ prices: { models: [price('own'), price('OWN')] } }, 'Prices lists "own" twice'],
])(
  'publishing a workflow rejects the invalid metering settings %j, unless metering is off',
  (parameters, message) => {
    expect(() => checkMeteringForm(trigger(parameters))).toThrow(message);
    expect(() => checkMeteringForm(trigger({ ...parameters, meterRequests: false }))).not.toThrow();
  },
);

test('publishing accepts expressions in metering fields, which cannot be evaluated until a task arrives', () => {
  const parameters = {
    budget: { maxCostPerTask: '={{ limit }}' },
    maxWaitMinutes: '={{ limit }}',
    ...limited(['own', { requestsPerMinute: '={{ limit }}' }]),
    prices: { models: [price('own', '={{ limit }}')] },
  };
  expect(() => checkMeteringForm(trigger(parameters))).not.toThrow();
});
