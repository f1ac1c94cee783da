import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';

import {
  type INode,
  type INodeProperties,
  type INodeTypeDescription,
  NodeHelpers,
  Workflow,
} from 'n8n-workflow';

import { flattenFields } from '../../../nodes/lib/forms/fields';
import { behaviourOf, NEW_DEFAULTS } from '../../../nodes/lib/forms/versions';
import { descriptionOf, NODE_TYPES } from '../../support/nodes/nodeTypes';
import { fieldsIn } from '../../support/nodes/nodeVersions';
import {
  LAST_RELEASE,
  RELEASES,
  releasesSince,
  unpackRelease,
} from '../../support/releases/release';
import { enableExpressions } from '../../support/nodes/expressions';

beforeAll(enableExpressions);

test.each(NODE_TYPES)('a new $description.displayName node gets version 5', ({ description }) => {
  // The editor uses `defaultVersion`, or else the last entry of `version`.
  expect(description.defaultVersion ?? [description.version].flat().at(-1)).toBe(5);
});

// All versions of a node must share one description. When a node is used as a tool, n8n 2.0 ignores the version and
// takes the first description that it loaded.
test('one description serves all node versions', () => {
  const versions = NODE_TYPES.map(({ description }) => [description.name, description.version]);
  expect(Object.fromEntries(versions)).toEqual({
    agentSwarm: [1, 2, 2.1, 3, 4, 5],
    agentSwarmTrigger: [1, 2, 2.1, 3, 4, 5],
    agentSwarmMonitorTrigger: [1, 2, 2.1, 3, 4, 5],
    rateLimitedChatModel: [1, 2, 2.1, 3, 4, 5],
    runInParallel: [2, 2.1, 3, 4, 5],
  });
});

test.each(NODE_TYPES)(
  'version 4 of $description.displayName uses the credential of version 3',
  ({ description: { credentials } }) => {
    expect(fieldsIn(4, credentials)).toMatchObject([{ name: 'agentSwarmApi' }]);
    expect(fieldsIn(4, credentials)).toEqual(fieldsIn(3, credentials));
  },
);

describe('node version 5', () => {
  test('has no behaviour that an option does not show', () => {
    expect(behaviourOf({ typeVersion: 5 })).toEqual({
      ...behaviourOf({ typeVersion: 4 }),
      hasNewDefaults: true,
      hasShortForms: true,
    });
  });

  test('has the fields of version 4, and other defaults only where its table says so', () => {
    const defaultsIn = (version: number) =>
      NODE_TYPES.flatMap(({ description }) =>
        fieldsIn(version, description.properties).flatMap((main) => {
          const { resource, operation, '@tool': tool } = main.displayOptions?.show ?? {};
          const place = JSON.stringify([description.name, resource, operation, tool, main.name]);
          return flattenFields([main]).map(({ name, type, default: value }) => ({
            id: `${place} ${name} ${type}`,
            name,
            value,
          }));
        }),
      );
    const now = defaultsIn(5);
    const changed = defaultsIn(4).flatMap(({ id, name, value }) => {
      const values = now.filter((field) => field.id === id).map((field) => field.value);
      const isKept = values.some((each) => isDeepStrictEqual(each, value));
      return isKept || name === 'repeatNotice' ? [] : [[name, { earlier: value, now: values[0] }]];
    });
    expect(Object.fromEntries(changed)).toEqual({
      ...NEW_DEFAULTS,
      // These expressions and samples follow the shape of the trigger's item.
      groupId: expect.anything(),
      tenant: { earlier: '={{ $json.tenant }}', now: '' },
      testJson: expect.anything(),
    });
  });
});

/** What each released node version changed. A new difference starts in a version that is not released yet. */
const RELEASED_DIFFERENCES: readonly [version: number, names: string][] = [
  [1, ''],
  [
    2,
    `runsIdenticalItems runsRepeatedSubmissions limitsRounds cancelStopsExecution reusesResponses
    watchesBudgets`,
  ],
  [2.1, `hidesRareFields rejectsFixedExpressions`],
  [
    3,
    `hasGroupedForm hasCombinedCredential rejectsInvalidBooleans rejectsIgnoredSchemaParts
    usesWorkflowTimeZone storesInput recoversFromFailedStart metersRequests storesOutputAsResult
    rejectsInvalidCredential normalisesIntentAndTenant rejectsEmptyTaskId runsIdenticalToolCalls
    returnsFingerprint limitsRedisWait readsEntriesAsData skipsEmptyPlan failsWithoutFreeSlot
    returnsErrorPerItem routesFailuresToErrorOutput removesTokenFromResult
    warnsOfDifferentResults checksMemoryForSmallResults detectsKeyType returnsQueue
    mergesGroupRequests findsEarlierReservation takesRateLimitFromReservation
    rejectsUnclearPayer`,
  ],
  [
    4,
    `testsWithSamples omitsUnstorableResult hasFailedOutput leavesShareOfSlots batchesPerTenant
    passesRefusalOn namesWaits watchesEveryAlert runsResends tellsCallsApart omitsWebhookHeaders
    inheritsTenant scopesGroupId cancelsWhatWasSent cancelEndsExecution selectsSourceQueue
    warnsOfSuperseded metersWholeTask holdsAtBudget allowsErrorOutput assumesPrices
    failsOnLastErrors skipsFutileRetries retriesFromFailedNode hasSections`,
  ],
  [5, `hasNewDefaults hasShortForms`],
];

test.each(RELEASED_DIFFERENCES.map(([version]) => version))(
  'the released node version %d keeps its differences from version 1',
  (typeVersion) => {
    const released = RELEASED_DIFFERENCES.flatMap(([since, names]) =>
      since <= typeVersion ? (names.match(/\w+/g) ?? []) : [],
    );
    const current = Object.entries(behaviourOf({ typeVersion })).flatMap(([name, applies]) =>
      applies ? name : [],
    );
    expect(current.sort()).toEqual(released.sort());
  },
);

test('the differences of every node version of the last release are pinned', async () => {
  const released = (await versionsOf(LAST_RELEASE)).map(({ version }) => version);
  expect(new Set(RELEASED_DIFFERENCES.map(([version]) => version))).toEqual(new Set(released));
});

/** Returns each node version of a release, with its description then and now. */
async function versionsOf(release: string) {
  const file = join(await unpackRelease(release), 'dist/types/nodes.json');
  const released = JSON.parse(readFileSync(file, 'utf8')) as INodeTypeDescription[];
  return released.flatMap((before) =>
    [before.version].flat().map((version) => ({
      title: `${before.name} ${version}`,
      version,
      before,
      now: descriptionOf(before.name),
    })),
  );
}

type Place = (field: INodeProperties) => object;

/** Tells fields of the same name apart by their operation and tab, and by whether they belong to a tool. */
const byOperation: Place = ({ displayOptions, isNodeSetting }) => {
  const { '@tool': tool, resource, operation } = displayOptions?.show ?? {};
  return { resource, operation, tool, isNodeSetting };
};

const byAllConditions: Place = ({ displayOptions: { show = {}, hide } = {}, isNodeSetting }) => ({
  show: Object.entries(show).sort(),
  hide,
  isNodeSetting,
});

/** One line for each field and choice, with its place, type and default. */
function linesOf(fields: readonly INodeProperties[], callSiteOf: Place, above = ''): string[] {
  return fields.flatMap((field) => {
    const { name, type, default: value, options = [] } = field;
    if (type === 'notice') return [];
    const path = `${above} ${name} ${JSON.stringify(callSiteOf(field))}`;
    const nested = options.flatMap((option) => {
      if ('value' in option) return `${path} may be ${String(option.value)}`;
      return 'values' in option
        ? linesOf(option.values, callSiteOf, `${path} ${option.name}`)
        : linesOf([option], callSiteOf, path);
    });
    return [`${path}: ${type} = ${JSON.stringify(value)}`, ...nested];
  });
}

/** Returns the lines of a release's forms that the same node versions no longer have. */
async function lostSince(release: string, callSiteOf: Place): Promise<string[]> {
  return (await versionsOf(release)).flatMap(({ title, version, before, now }) => {
    const kept = new Set(linesOf(fieldsIn(version, now.properties), callSiteOf, title));
    const released = linesOf(fieldsIn(version, before.properties), callSiteOf, title);
    expect(released.length).toBeGreaterThan(10);
    return released.filter((line) => !kept.has(line));
  });
}

test.each(RELEASES)(
  'every field of release %s keeps its name, tab, type, choices and default',
  async (release) => {
    // Ignore tool descriptions when comparing with 1.0.0, because release 1.1.0 reworded two of them.
    const isSuperseded = (line: string) =>
      release === '1.0.0' && line.includes(' toolDescription ');
    const lost = await lostSince(release, byOperation);
    expect(lost.filter((line) => !isSuperseded(line))).toEqual([]);
  },
);

/** Returns what n8n makes of a node whose form was left untouched, for each operation, as a node and as a tool. */
function untouchedNodes(typeVersion: number, description: INodeTypeDescription, forms: object[]) {
  return [description.name, `${description.name}Tool`].flatMap((name) => {
    const type = { description: { ...description, name } };
    return forms.map((parameters) => {
      const node = { name: 'Node', type: name, typeVersion, parameters } as INode;
      const nodeTypes = { getByNameAndVersion: () => type } as never;
      // The constructor fills in the node's defaults.
      const workflow = new Workflow({ nodes: [node], connections: {}, active: false, nodeTypes });
      return {
        parameters: node.parameters,
        inputs: NodeHelpers.getNodeInputs(workflow, node, type.description),
        outputs: NodeHelpers.getNodeOutputs(workflow, node, type.description),
        credentials: fieldsIn(typeVersion, description.credentials),
      };
    });
  });
}

const operationsOf = ({ properties }: INodeTypeDescription): object[] =>
  properties
    .filter(({ name }) => name === 'operation')
    .flatMap(({ displayOptions, options = [] }) =>
      options.map((option) => ({
        resource: displayOptions?.show?.resource?.[0],
        operation: 'value' in option && option.value,
      })),
    );

// Earlier releases had no version 3, and declared their conditions and credentials differently.
describe.each(releasesSince('1.2.0'))('every node version of release %s', (release) => {
  test('shows each field under the same conditions', async () => {
    expect(await lostSince(release, byAllConditions)).toEqual([]);
  });

  test('gets the same defaults, inputs, outputs and credentials from n8n', async () => {
    for (const { title, version, before, now } of await versionsOf(release)) {
      const forms = () => [{}, ...operationsOf(before)];
      expect({ [title]: untouchedNodes(version, now, forms()) }).toMatchObject({
        [title]: untouchedNodes(version, before, forms()),
      });
    }
  });
});

// A retry continues only in an unchanged workflow. Its digest covers the parameters as n8n completes and orders them.
test('n8n gives a node of the last release the same parameters, in the same order', async () => {
  for (const { title, version, before, now } of await versionsOf(LAST_RELEASE)) {
    const [released, current] = [before, now].map((description) =>
      untouchedNodes(version, description, [{}, ...operationsOf(before)]).map(
        ({ parameters }) => `${title} ${JSON.stringify(parameters)}`,
      ),
    );
    expect(current).toEqual(released);
  }
});
