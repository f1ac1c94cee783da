import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getChildNodes, type INodeTypeDescription } from 'n8n-workflow';
import { agentSwarmDescription } from '../../nodes/AgentSwarm/description';
import { monitorTriggerDescription } from '../../nodes/AgentSwarmMonitorTrigger/description';
import { triggerDescription } from '../../nodes/AgentSwarmTrigger/description';
import { checkWorker } from '../../nodes/lib/workerCheck/checkWorker';
import { rateLimitedChatModelDescription } from '../../nodes/RateLimitedChatModel/description';
import { runInParallelDescription } from '../../nodes/RunInParallel/description';
import { readExample } from '../../scripts/demo/workflows';
import { formProblems } from '../support/nodes/formProblems';
import { NEWEST_VERSION } from '../support/nodes/nodeVersions';
import { listFolder } from '../support/data/repositoryFiles';

const FOLDER = join(__dirname, '../../examples');
const OURS: Record<string, INodeTypeDescription> = {
  'n8n-nodes-agent-swarm.agentSwarmMonitorTrigger': monitorTriggerDescription,
  'n8n-nodes-agent-swarm.agentSwarmTrigger': triggerDescription,
  'n8n-nodes-agent-swarm.agentSwarm': agentSwarmDescription,
  'n8n-nodes-agent-swarm.rateLimitedChatModel': rateLimitedChatModelDescription,
  'n8n-nodes-agent-swarm.runInParallel': runInParallelDescription,
};

const OPENAI = '@n8n/n8n-nodes-langchain.lmChatOpenAi';

const SCHEDULE = 'n8n-nodes-base.scheduleTrigger';

/** Trigger types that a user can run from the editor without first sending any input. */
const BY_CLICK = [
  'n8n-nodes-base.manualTrigger',
  'n8n-nodes-base.formTrigger',
  'n8n-nodes-agent-swarm.agentSwarmMonitorTrigger',
];

describe.each(listFolder(FOLDER).filter((file) => file.endsWith('.json')))(
  'the example workflow %s',
  (file) => {
    it('uses the newest version of our nodes, with parameter values that the editor can display', async () => {
      const ours = (await readExample(file)).nodes.filter(({ type }) => type in OURS);
      expect(ours.length).toBeGreaterThan(0);
      for (const node of ours) {
        const description = OURS[node.type] as INodeTypeDescription;
        expect(node.typeVersion).toBe(NEWEST_VERSION);
        expect(formProblems(node, description)).toEqual([]);
      }
    });

    it('has no mistake that the check of a worker finds', async () => {
      const workflow = await readExample(file);
      const triggers = workflow.nodes.filter(({ type }) => type.endsWith('.agentSwarmTrigger'));
      const found = triggers.flatMap((trigger) =>
        checkWorker({ workflow, trigger, callees: new Map() }),
      );
      expect(found).toEqual([]);
    });

    it('has exactly one trigger that can be run with a click', async () => {
      const { nodes, connections } = await readExample(file);
      const [start = nodes.find(({ type }) => type === SCHEDULE), ...others] = nodes.filter(
        ({ type }) => BY_CLICK.includes(type),
      );
      expect(others).toEqual([]);
      expect(connections[start?.name ?? '']?.main?.[0]).toHaveLength(1);
    });

    it('sends tasks from each trigger that the main Execute button may start, if it has a worker', async () => {
      const { nodes, connections } = await readExample(file);
      const hasWorker = nodes.some(({ type }) => type.endsWith('.agentSwarmTrigger'));
      const senders = nodes
        .filter(
          ({ type, parameters }) =>
            type.endsWith('.runInParallel') || parameters.operation === 'dispatch',
        )
        .map(({ name }) => name);
      const idle = nodes
        .filter(
          ({ type }) =>
            hasWorker && /\.(manualTrigger|formTrigger|scheduleTrigger|webhook)$/.test(type),
        )
        .map(({ name }) => name)
        .filter((name) => !getChildNodes(connections, name).some((next) => senders.includes(next)));
      expect(idle).toEqual([]);
    });

    it('has a three-sentence sticky note that says which credentials it needs and where to click', async () => {
      const { nodes } = await readExample(file);
      const notes = nodes.filter(({ type }) => type === 'n8n-nodes-base.stickyNote');
      expect(notes).toHaveLength(1);
      const [, text = ''] = /^## .+\n\n([^]+)$/.exec(notes[0]?.parameters.content as string) ?? [];
      const prose = text.replace(/`[^`]*`/g, 'code');
      expect(prose.match(/[.!?](?=\s|$)/g)).toHaveLength(3);
      expect(text).toContain('**Agent Swarm** credential');
      expect(text).toContain('click **Execute workflow**');
      if (nodes.some(({ type }) => type === OPENAI)) expect(text).toContain('OpenAI');
    });

    it('has no connection to or from a missing node', async () => {
      const { nodes, connections } = await readExample(file);
      const names = nodes.map(({ name }) => name);
      const targets = Object.values(connections).flatMap((outputs) =>
        Object.values(outputs).flatMap((lists) => lists.flatMap((list) => list ?? [])),
      );
      for (const name of Object.keys(connections)) expect(names).toContain(name);
      for (const { node } of targets) expect(names).toContain(node);
    });

    it('is linked from the list of examples', () => {
      const list = readFileSync(join(FOLDER, 'README.md'), 'utf8');
      expect(list).toContain(`](${file})`);
    });

    it('contains no credentials', async () => {
      for (const node of (await readExample(file)).nodes) expect(node.credentials).toBeUndefined();
    });
  },
);
