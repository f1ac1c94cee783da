import { type INodeParameters, type INodeProperties, NodeHelpers } from 'n8n-workflow';

import { flattenFields } from '../../../nodes/lib/forms/fields';
import { descriptionOf, NODE_TYPES } from '../../support/nodes/nodeTypes';
import { fieldsIn, NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { OLD_RELEASE } from '../../support/releases/oldReleases';

/*
 * Checks n8n's UI conventions on the generated forms. n8n's own lint rules read only object literals, so they miss
 * forms that are built with `field`.
 */

const MINOR_WORDS = /^(a|an|and|as|at|by|for|in|of|on|or|per|the|to)$/;

/** The unit that a field's label must show, keyed by the suffix of the parameter name. */
const UNITS = {
  Ms: 'Ms',
  Seconds: 'Seconds',
  Minutes: 'Minutes',
  Hours: 'Hours',
  Days: 'Days',
  Kib: 'KiB',
  Percent: 'Percent',
};

const labelsOf = (fields: readonly INodeProperties[]) =>
  fields.map(({ displayName }) => displayName);

describe.each(NODE_TYPES.map((node) => node.description))(
  'the current form of $displayName',
  (description) => {
    const properties = fieldsIn(NEWEST_VERSION, description.properties);
    const fields = flattenFields(properties).filter(({ type }) => type !== 'notice');
    const where = (isWrong: (field: INodeProperties) => unknown) =>
      labelsOf(fields.filter(isWrong));

    test('has one credential, and nothing on the Settings tab', () => {
      expect(fieldsIn(NEWEST_VERSION, description.credentials)).toHaveLength(1);
      expect(where(({ isNodeSetting }) => isNodeSetting)).toEqual([]);
    });

    test('mentions no earlier release or node version', () => {
      const texts = JSON.stringify(properties, null, 1).split('\n');
      expect(texts.filter((text) => OLD_RELEASE.test(text))).toEqual([]);
    });

    test('has no top-level default of null, which the editor would turn into an object', () => {
      expect(labelsOf(properties.filter((field) => field.default === null))).toEqual([]);
    });

    test('has labels in title case, with their units', () => {
      const isLowerCase = (word: string) => /^[a-z]/.test(word) && !MINOR_WORDS.test(word);
      expect(where(({ displayName }) => displayName.split(' ').some(isLowerCase))).toEqual([]);
      for (const [suffix, unit] of Object.entries(UNITS)) {
        expect(
          where(
            ({ name, displayName }) => name.endsWith(suffix) && !displayName.endsWith(`(${unit})`),
          ),
        ).toEqual([]);
      }
      expect(where(({ displayName }) => /\b(Cost|Price)\b(?!.*\(USD)/.test(displayName))).toEqual(
        [],
      );
    });

    test('describes switches with "Whether", and ends only multi-sentence descriptions with a period', () => {
      expect(
        where(({ type, description }) => type === 'boolean' && !description?.startsWith('Whether')),
      ).toEqual([]);
      expect(
        where(
          ({ description = '' }) => description.endsWith('.') !== /(?<!e\.g)\. /.test(description),
        ),
      ).toEqual([]);
    });

    test('sorts Options by label', () => {
      for (const { options } of properties.filter(({ name }) => name === 'options')) {
        const labels = labelsOf(options as INodeProperties[]);
        expect(labels).toEqual(labels.toSorted((a, b) => a.localeCompare(b, 'en')));
      }
    });
  },
);

describe.each([
  [
    'agentSwarmTrigger',
    ['Queue', 'Parallel Tasks (Prefetch)', 'Budget', 'Retries'],
    ['Options', 'Broker Tuning', 'Tenants'],
  ],
  ['runInParallel', ['Queue', 'Max Cost per Swarm (USD)'], ['Options']],
] as const)('the newest form of %s', (name, first, last) => {
  const formIn = (version: number) =>
    fieldsIn(version, descriptionOf(name).properties).filter(
      ({ type }) => type !== 'hidden' && type !== 'notice',
    );

  test("begins with a newcomer's fields, and ends with the rare ones", () => {
    const labels = labelsOf(formIn(NEWEST_VERSION));
    expect([labels.slice(0, first.length), labels.slice(-last.length)]).toEqual([first, last]);
  });

  test('has every field of version 3', () => {
    const labelsIn = (version: number) => labelsOf(flattenFields(formIn(version)));
    expect(labelsIn(NEWEST_VERSION)).toEqual(expect.arrayContaining(labelsIn(3)));
  });
});

test('an AI agent cannot choose where a replay starts, unless the user lets it', () => {
  const fields = flattenFields(fieldsIn(NEWEST_VERSION, descriptionOf('agentSwarm').properties));
  // An agent can fill in only a field whose value is a `$fromAI` expression.
  const starts = fields.filter(({ displayName }) => displayName === 'Start');
  expect(starts.map((field) => field.default)).toEqual(['auto']);
});

describe('a new node shows only these main fields', () => {
  /** Resolves the parameters as n8n does when it opens a workflow, and lists the labels that the editor then shows. */
  function open(name: string, given: INodeParameters = {}, typeVersion = NEWEST_VERSION) {
    const description = { ...descriptionOf(name.replace(/Tool$/, '')), name };
    const { properties } = description;
    const node = { typeVersion };
    const parameters =
      NodeHelpers.getNodeParameters(properties, given, true, false, node, description) ?? {};
    const shown = properties.filter(
      (field) =>
        !['hidden', 'notice'].includes(field.type) &&
        NodeHelpers.displayParameter(parameters, field, node, description),
    );
    return { parameters, labels: labelsOf(shown).join(', ') };
  }
  const task = (operation: string) => ({ resource: 'task', operation });

  test.each<[string, INodeParameters, string]>([
    ['runInParallel', {}, 'Queue, Max Cost per Swarm (USD), Tasks From, Data, Continue When'],
    [
      'runInParallel',
      { options: { exchange: 'agents' } },
      'Max Cost per Swarm (USD), Tasks From, Data, Continue When',
    ],
    ['agentSwarm', task('dispatch'), 'Queue, Data, Deduplicate By, Run Identical Items'],
    ['agentSwarm', task('fanOut'), 'Queue, Tasks From, Data, Join When, Join Queue'],
    ['agentSwarm', task('handOff'), 'Queue, Data, Note, Intent'],
    [
      'agentSwarmTool',
      task('dispatch'),
      'Tool Description, Queue, Data, Ref, Intent, Deduplicate By',
    ],
    ['rateLimitedChatModel', {}, 'When Rate Limit Is Reached, Max Wait (Minutes), Limits, Budget'],
  ])('%s with %j', (name, given, labels) => {
    expect(open(name, given).labels.replace('Resource, Operation, ', '')).toBe(
      `${labels}, Options`,
    );
  });

  test('agentSwarmTrigger', () => {
    expect(open('agentSwarmTrigger').labels).toBe(
      'Queue, Parallel Tasks (Prefetch), Budget, Retries, Meter LLM Requests, Test Data, Options, Broker Tuning, Tenants',
    );
  });

  test.each<[string, INodeParameters]>([
    ['agentSwarm', { ...task('dispatch'), ref: '={{ $json.id }}', intent: 'extract' }],
    ['agentSwarm', { destination: 'exchange', exchange: 'e', options: { routingKey: 'k' } }],
    ['runInParallel', { destination: 'exchange', exchange: 'e' }],
    ['agentSwarmTrigger', { messageFormat: 'any', taskIdFrom: 'data.id' }],
    ['rateLimitedChatModel', { rateLimit: { __rl: true, mode: 'name', value: 'openai' } }],
  ])('but %s keeps the main fields %j of a workflow from version 4', (name, given) => {
    expect(open(name, given).parameters).toMatchObject(given);
  });
});

test.each([1, 2, 2.1, 3, 4, 5])(
  'in version %s, Parallel Tasks calls an empty field automatic only if it is',
  (typeVersion) => {
    const fields = flattenFields(
      fieldsIn(typeVersion, descriptionOf('agentSwarmTrigger').properties),
    );
    const field = fields.find(({ name }) => name === 'prefetch');
    expect([field?.placeholder === 'Automatic', field?.description?.includes('If empty')]).toEqual(
      typeVersion < 5 ? [false, false] : [true, true],
    );
  },
);
