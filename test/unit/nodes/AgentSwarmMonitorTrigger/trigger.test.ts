import type { IDataObject, INodeProperties, ITriggerFunctions } from 'n8n-workflow';

import { monitorTriggerDescription } from '../../../../nodes/AgentSwarmMonitorTrigger/description';
import { readMonitorSettings } from '../../../../nodes/AgentSwarmMonitorTrigger/trigger';
import { LEGACY_MONITOR_TRIGGER } from '../../../../nodes/lib/legacyForms/descriptions';
import { ALERT_TYPES as RELEASED_TYPES, monitorSchema } from '../../../../src';
import { ALERT_TYPES } from '../../../../src/operations/monitoring/problems/catalog';
import { NEWEST_VERSION } from '../../../support/nodes/nodeVersions';

const read = (parameters: IDataObject = {}, typeVersion = NEWEST_VERSION) =>
  readMonitorSettings({
    getNode: () => ({ typeVersion }),
    getNodeParameter: (name: string, otherwise: unknown) => parameters[name] ?? otherwise,
  } as never as ITriggerFunctions);

const legacy = {
  properties: LEGACY_MONITOR_TRIGGER.properties(monitorTriggerDescription.properties),
};
const options = monitorTriggerDescription.properties.find(({ name }) => name === 'options')
  ?.options as INodeProperties[];

test("the form's defaults match the engine's, even when options are added at their default values", () => {
  expect(read()).toEqual(monitorSchema.parse({}));
  const added = Object.fromEntries(options.map(({ name, default: value }) => [name, value]));
  expect(read({ options: added as IDataObject })).toEqual(read());
});

test('a new monitor watches every alert by default, while a version 1 monitor keeps its original defaults', () => {
  const [before, now] = [legacy, monitorTriggerDescription].map(({ properties }) =>
    properties.find(({ name }) => name === 'watch'),
  );
  expect(before?.displayOptions?.show).toEqual({ '@version': [1] });
  expect(before?.default).toEqual(monitorSchema.parse({}).watch);
  expect(read({ watch: now?.default }).watch).toEqual(ALERT_TYPES);
  expect(read({ watch: ['stalled'] }).watch).toEqual(['stalled']);
});

test('All Alerts in version 3 keeps its released meaning, and every version can select the newer alerts', () => {
  const newer = ['missing_internal', 'trigger_failed'];
  expect(read({ watch: ['*'] }, 3).watch).toEqual(RELEASED_TYPES);
  expect(read({ watch: ['*', 'stalled', ...newer] }, 3).watch).toEqual([
    ...RELEASED_TYPES,
    ...newer,
  ]);
  expect(read({ watch: ['*'] }, 4).watch).toEqual(expect.arrayContaining(newer));
  for (const { options: choices } of legacy.properties.filter((one) => one.name === 'watch')) {
    expect(choices).toEqual(
      expect.arrayContaining(newer.map((value) => expect.objectContaining({ value }) as unknown)),
    );
  }
});

// Test the options of the legacy form, which include all options of version 3.
const legacyOptions = legacy.properties.find(({ name }) => name === 'options')
  ?.options as INodeProperties[];
const numbers = legacyOptions.filter(({ type }) => type === 'number');
test.each(numbers.map((option) => [option.displayName, option] as const))(
  'the %s option changes the settings, and is named in its validation error',
  (field, { name, typeOptions }) => {
    const { minValue = 0, maxValue = 0 } = typeOptions ?? {};
    const [least, most] = [minValue, maxValue].map((value) => read({ options: { [name]: value } }));
    expect(least).not.toEqual(most);
    expect(() => read({ options: { [name]: -1 } })).toThrow(
      expect.objectContaining({ name: 'ValidationError', field }),
    );
  },
);

test('queue and rate limit names may be a comma-separated string or an array', () => {
  const names = { queues: ['a', 'b'], rateLimits: ['c'] };
  expect(read({ queues: 'a, b', rateLimits: ['c'] })).toMatchObject(names);
});
