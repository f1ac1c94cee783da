import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

import {
  type INode,
  type INodeParameters,
  type INodeTypeDescription,
  type ITriggerFunctions,
  NodeHelpers,
} from 'n8n-workflow';

import { readMonitorSettings } from '../../../nodes/AgentSwarmMonitorTrigger/trigger';
import { readConsumerSettings } from '../../../nodes/AgentSwarmTrigger/settings';
import { formProblems } from '../../support/nodes/formProblems';
import { descriptionOf } from '../../support/nodes/nodeTypes';
import { RELEASES, unpackRelease } from '../../support/releases/release';
import { listFolder } from '../../support/data/repositoryFiles';

type Read = (context: ITriggerFunctions) => object;

/**
 * The function that reads each trigger's settings. `file` and `name` locate the function in a released package. `read`
 * is its current version.
 */
const SETTINGS: Readonly<Record<string, readonly [file: string, name: string, read: Read]>> = {
  agentSwarmTrigger: ['AgentSwarmTrigger/settings', 'readConsumerSettings', readConsumerSettings],
  agentSwarmMonitorTrigger: [
    'AgentSwarmMonitorTrigger/trigger',
    'readMonitorSettings',
    readMonitorSettings,
  ],
};

/** Returns a node's parameters with the defaults filled in, since n8n does not save default values. */
const parametersOf = (node: INode, description: INodeTypeDescription) =>
  NodeHelpers.getNodeParameters(
    description.properties,
    node.parameters,
    ...([true, false, node, description] as const),
  );

const load = createRequire(__filename);
const readJson = (...path: string[]): unknown => JSON.parse(readFileSync(join(...path), 'utf8'));

test.each(RELEASES)(
  'workflows of release %s have the same settings in this version',
  async (version) => {
    const release = await unpackRelease(version);
    const released = readJson(release, 'dist/types/nodes.json') as readonly INodeTypeDescription[];
    const folder = join(release, 'examples');
    const nodes = listFolder(folder).flatMap(
      (file) => (readJson(folder, file) as { nodes: INode[] }).nodes,
    );
    const seen = new Set<string>();
    for (const node of nodes) {
      const [, name = ''] = /^n8n-nodes-agent-swarm\.(.+)$/.exec(node.type) ?? [];
      if (!name) continue;
      seen.add(name);
      const before = released.find((one) => one.name === name) as INodeTypeDescription;
      const now = descriptionOf(name);
      expect(formProblems(node, now)).toEqual([]);
      const [parametersBefore, parametersNow] = [before, now].map((one) => parametersOf(node, one));
      expect(parametersNow).toMatchObject(parametersBefore ?? {});

      const [file, reader, readNow] = SETTINGS[name] ?? [];
      if (!file || !reader || !readNow) continue;
      const path = join(release, 'dist/nodes', file);
      const { [reader]: readBefore } = load(path) as Record<string, Read>;
      const contextOf = (parameters: INodeParameters | null = {}) =>
        ({
          getNode: () => node,
          getNodeParameter: (field: string, otherwise: unknown) => parameters?.[field] ?? otherwise,
        }) as unknown as ITriggerFunctions;
      const settingsBefore: { watch?: string[] } = readBefore?.(contextOf(parametersBefore)) ?? {};
      // From node version 4, All Alerts includes the types that later releases add.
      const watch = settingsBefore.watch?.includes('budget_hold') && {
        watch: expect.arrayContaining(settingsBefore.watch),
      };
      expect(readNow(contextOf(parametersNow))).toMatchObject({ ...settingsBefore, ...watch });
    }
    expect([...seen].sort()).toEqual(released.map(({ name }) => name).sort());
  },
);

test('Dry Run and Task ID on a version 2.1 node keep their values after a rollback to the previous release', async () => {
  const release = await unpackRelease();
  const released = readJson(release, 'dist/types/nodes.json') as readonly INodeTypeDescription[];
  const before = released.find(({ name }) => name === 'agentSwarm');
  for (const [shown, name, value] of [
    [{ resource: 'deadLetter', operation: 'discard' }, 'dryRun', true],
    [{ resource: 'deadLetter', operation: 'replay' }, 'dryRun', true],
    [{ resource: 'task', operation: 'dispatch' }, 'taskId', 'order-7'],
  ] as const) {
    const parameters: INodeParameters = shown;
    const added = { type: 'agentSwarm', typeVersion: 2.1, parameters } as INode;
    const { options } = parametersOf(added, descriptionOf(added.type)) ?? {};
    expect(options).toHaveProperty(name);
    const set = { ...shown, options: { ...(options as INodeParameters), [name]: value } };
    const saved = { ...added, parameters: set };
    expect(parametersOf(saved, before as INodeTypeDescription)).toMatchObject(set);
  }
});
