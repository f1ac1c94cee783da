import type { INodeProperties } from 'n8n-workflow';

import { AgentSwarmRabbitMqApi } from '../../../credentials/AgentSwarmRabbitMqApi.credentials';
import { AgentSwarmRedisApi } from '../../../credentials/AgentSwarmRedisApi.credentials';
import { OPERATIONS } from '../../../nodes/AgentSwarm/operations';
import { monitorTriggerDescription } from '../../../nodes/AgentSwarmMonitorTrigger/description';
import { readMonitorSettings } from '../../../nodes/AgentSwarmMonitorTrigger/trigger';
import { triggerForm } from '../../../nodes/AgentSwarmTrigger/description';
import { readMeteringPlan } from '../../../nodes/AgentSwarmTrigger/metering';
import { readConsumerSettings } from '../../../nodes/AgentSwarmTrigger/settings';
import { readBudgets } from '../../../nodes/lib/metering/budgetFields';
import { rateLimitedChatModelDescription } from '../../../nodes/RateLimitedChatModel/description';
import { readGateSettings, readPrices } from '../../../nodes/lib/metering/settings';
import { form as parallelForm } from '../../../nodes/RunInParallel/description';
import { swarmLimitOf } from '../../../nodes/lib/executions/swarm';
import {
  readBrokerCredential,
  readRedisCredential,
} from '../../../nodes/lib/forms/credentialSettings';
import { type Form, propertiesOf, readFields } from '../../../nodes/lib/forms/fields';
import { atPath, Parameters } from '../../../nodes/lib/forms/parameters';
import { triggerParameters } from '../../support/nodes/nodeParameters';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';

type Values = Record<string, unknown>;
type Path = readonly string[];

const contextOf = (parameters: Values) =>
  ({
    getNode: () => ({ name: 'Node', typeVersion: NEWEST_VERSION, parameters }),
    getTimezone: () => 'UTC',
    getInstanceId: () => 'instance',
    getWorkflow: () => ({ id: 'w' }),
    getInputData: () => [{ json: {} }],
    getNodeParameter: (path: string, second: unknown, third: unknown) =>
      atPath(parameters, path.split('.')) ?? (typeof second === 'number' ? third : second),
  }) as never;

function numberFields(
  fields: readonly INodeProperties[],
  outer: Path = [],
): [Path, INodeProperties][] {
  return fields.flatMap((field): [Path, INodeProperties][] => {
    const path = [...outer, field.name];
    if (field.type === 'number') return [[path, field]];
    if (field.type === 'collection') return numberFields(field.options as INodeProperties[], path);
    const groups = field.type === 'fixedCollection' ? (field.options ?? []) : [];
    return groups.flatMap((group) =>
      'values' in group ? numberFields(group.values, [...path, group.name]) : [],
    );
  });
}

function withValue(values: Values, [name = '', ...rest]: Path, value: unknown): Values {
  const inner = rest.length === 0 ? value : withValue((values[name] ?? {}) as Values, rest, value);
  return { ...values, [name]: inner };
}

type Reader = [
  title: string,
  fields: INodeProperties[],
  read: (values: Values) => unknown,
  base?: Values,
];

const ofForm = (title: string, form: Form): Reader => [
  title,
  propertiesOf(form),
  (values) => [
    readFields(new Parameters(contextOf(values)), form)(0),
    swarmLimitOf(contextOf(values), 0),
  ],
];

const readTrigger = (values: Values) =>
  readConsumerSettings(contextOf({ queue: 'work', ...values }));

const READERS: Reader[] = [
  ...Object.entries(OPERATIONS).flatMap(([resource, operations]) =>
    Object.entries(operations).map(([name, { fields }]) => ofForm(`${resource} ${name}`, fields)),
  ),
  ofForm('Run in Parallel', parallelForm),
  [
    'trigger',
    propertiesOf(triggerForm),
    (values) => {
      // The owner of the limits has a hash of them as they were typed.
      const { limits, ...plan } = readMeteringPlan(contextOf(values), [{ json: {} }]) ?? {};
      return [readTrigger(values), plan, limits?.models];
    },
    triggerParameters({
      prices: { models: { model: 'own', input: 1, output: 1 } },
      modelLimits: { models: { model: 'own', limits: { strict: true } } },
      conversationFrom: 'data.chat',
      rateLimit: 'llm',
    }),
  ],
  [
    'monitor',
    monitorTriggerDescription.properties,
    (values) => readMonitorSettings(contextOf(values)),
  ],
  [
    'model',
    rateLimitedChatModelDescription.properties,
    (values) => {
      const context = contextOf(values);
      return [readGateSettings(context, 0), readPrices(context, 0), readBudgets(context, 0, '')];
    },
    { options: { prices: { values: { input: 1, output: 1 } } } },
  ],
  [
    'RabbitMQ',
    new AgentSwarmRabbitMqApi().properties,
    (values) => readBrokerCredential(values as never),
    { hosts: 'rabbit' },
  ],
  ['Redis', new AgentSwarmRedisApi().properties, (values) => readRedisCredential(values as never)],
];

const UNITS: Record<string, string> = {
  Ms: 'ms',
  Seconds: 's',
  Minutes: 'min',
  Hours: 'h',
  Days: 'd',
  KiB: 'KiB',
  Percent: '%',
};

test.each(READERS.filter(([, fields]) => numberFields(fields).length > 0))(
  'each number field of %s accepts a number with a decimal comma and a unit, but rejects a word',
  (_title, fields, read, base = {}) => {
    for (const [path, { displayName, default: usual }] of numberFields(fields)) {
      const readWith = (value: unknown) => read(withValue(base, path, value));
      const number = Number(usual) || 2;
      const unit = UNITS[/\((\w+)\)$/.exec(displayName)?.[1] ?? ''] ?? '';
      const digits = number.toLocaleString('de-DE', { minimumFractionDigits: 2 });
      expect([path, readWith(`\u200b${digits}\u00a0${unit}`)]).toEqual([path, readWith(number)]);
      // Errors about amounts of money may omit the "(USD …)" part of the label.
      const label = displayName.replace(/[()]/g, '\\$&').replace(/ \\\(USD.*/, '($&)?');
      expect(() => readWith('many')).toThrow(new RegExp(`${label} is not a`));
      expect(() => readWith('many')).toThrow('"many"');
      expect(() => readWith(true)).toThrow(new RegExp(`${label} is not a`));
    }
  },
);

test('the trigger accepts loosely formatted booleans, HTTP status lists and tenant weights', () => {
  const read = (options: Values) => readTrigger(triggerParameters(options));
  const statuses = (nonRetryableStatuses: unknown) =>
    read({ nonRetryableStatuses }).retry.nonRetryableStatuses;
  for (const list of ['400; 404', '400 404', '400,404', [400, '404']])
    expect(statuses(list)).toEqual([400, 404]);
  expect(() => statuses('400, 4xx')).toThrow('is not a number: "4xx"');
  expect(read({ priorities: 'yes' }).priorities).toBe(true);
  const tenantWeights = '{"acme ": "0,5", "globex": 2, "globex ": 3}';
  expect(read({ tenantWeights }).weights).toEqual({ acme: 0.5, globex: 2 });
});

test('rate limit settings accept booleans as strings, but reject a blank limit', () => {
  const limitsOf = (limits: Values) => readGateSettings(contextOf({ limits }), 0).limits;
  expect(limitsOf({ strict: 'true', adaptiveConcurrency: 'false' })).toMatchObject({
    strict: true,
    adaptive: null,
  });
  expect(() => limitsOf({ requestsPerMinute: ' ' })).toThrow(
    'Requests per Minute has an expression that returned no value',
  );
});

test('a RabbitMQ credential accepts loosely formatted values for Hosts and TLS', () => {
  const read = (tls: string) => readBrokerCredential({ hosts: 'a:1\u200b;b:2\nc:3', tls });
  expect(read('No')).toMatchObject({
    hosts: [{ host: 'a' }, { host: 'b' }, { host: 'c' }],
    tls: undefined,
  });
  expect(read('required').tls).toMatchObject({ verify: true });
});
