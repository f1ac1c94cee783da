import { byName, personalise, readExample } from '../demo/workflows';
import type { WorkflowDraft } from '../../test/support/n8n/n8nRecords';
import { ROWS } from '../../test/support/n8n/swarmWorld';
import { NEWEST_VERSION } from '../../test/support/nodes/nodeVersions';
import {
  builtIn,
  draft,
  inTurn,
  type NodeDraft,
  nodesOf,
} from '../../test/support/nodes/workflowNodes';
import type { KnownCredentials } from './studio';

const AGENT = 'AI Agent';
const MODEL = 'OpenAI Chat Model';

/** Sticky notes are left out of screenshots, because they are meant to be read in the editor. */
const NOTE = 'n8n-nodes-base.stickyNote';

export async function withoutNotes(file: string, known: KnownCredentials): Promise<WorkflowDraft> {
  const example = await readExample(file);
  const nodes = example.nodes.filter(({ type }) => type !== NOTE);
  return personalise({ ...example, nodes }, known, {});
}

/** Builds a node of this package. Unlike the builders for tests, it leaves all other fields at their defaults. */
export const ownNode = (
  { agentSwarmApi }: KnownCredentials,
  name: string,
  type: string,
  parameters: object,
) =>
  ({
    name,
    type: `n8n-nodes-agent-swarm.${type}`,
    typeVersion: NEWEST_VERSION,
    parameters,
    credentials: { agentSwarmApi },
  }) as NodeDraft;

export function modelOf(known: KnownCredentials, options: Record<string, string> = {}): NodeDraft {
  const model = nodesOf(known, '').model(known.openAiApi);
  const current = { __rl: true, mode: 'list', value: 'gpt-6-luna' };
  return { ...model, name: MODEL, parameters: { model: current, options } };
}

/** Places the nodes on the canvas, in the order in which the workflow lists them. */
export const positioned = (
  workflow: WorkflowDraft,
  positions: [number, number][],
): WorkflowDraft => ({
  ...workflow,
  nodes: workflow.nodes.map((node, at) => ({ ...node, position: positions[at] ?? node.position })),
});

/**
 * Builds a parent workflow that plans, fans out and handles the join, and the worker workflow that runs the child
 * tasks.
 */
export function fanOutAndJoin(known: KnownCredentials): Record<'parent' | 'worker', WorkflowDraft> {
  const { agentSwarmApi } = known;
  const node = nodesOf({ agentSwarmApi }, '');
  const model = modelOf(known);
  const modelLink = (to: string) => ({ from: MODEL, to, as: 'ai_languageModel' }) as const;
  const chain = (name: string, text: string) => ({
    ...node.chain(),
    name,
    parameters: { promptType: 'define', text, batching: {} },
  });
  const parent = draft(
    'Research',
    [
      { ...node.trigger('research', ROWS), name: 'Research' },
      node.when('Join?', '={{ $json.swarm?.intent }}', 'join'),
      node.task('Findings', 'get', {
        resource: 'group',
        groupId: '={{ $json.group.id }}',
        output: 'children',
        returnAll: true,
      }),
      {
        name: 'Gather',
        type: 'n8n-nodes-base.aggregate',
        typeVersion: 1,
        parameters: { aggregate: 'aggregateAllItemData', options: {} },
      },
      chain('Report', '=Write a report: {{ JSON.stringify($json.data) }}'),
      chain('Plan', '=Plan the research: {{ $json.question }}'),
      node.task('Fan Out', 'fanOut', {
        childrenFrom: 'list',
        children: '={{ $json.text }}',
        queue: byName('sources'),
        options: { deadlineMinutes: 60 },
      }),
      model,
    ],
    [
      ...inTurn('Research', 'Join?', 'Findings', 'Gather', 'Report'),
      { from: 'Join?', to: 'Plan', output: 1 },
      ...inTurn('Plan', 'Fan Out'),
      modelLink('Plan'),
      modelLink('Report'),
    ],
  );
  const worker = draft(
    'Sources',
    [node.trigger('sources', ROWS), chain('Read', '=Research this topic: {{ $json.text }}'), model],
    [...inTurn('Trigger', 'Read'), modelLink('Read')],
  );
  return {
    parent: positioned(parent, [
      [0, 0],
      [224, 0],
      [464, -112],
      [736, -112],
      [1024, -112],
      [464, 112],
      [800, 112],
      [1024, 384],
    ]),
    worker,
  };
}

/** Builds a workflow whose agent has Fan Out, Dispatch and Get Task as tools. */
export function agentWithTools(known: KnownCredentials): WorkflowDraft {
  const { agentSwarmApi } = known;
  const node = nodesOf({ agentSwarmApi }, '');
  const tool = (name: string, operation: string, queue: string) =>
    node.taskTool(name, operation, { queue: byName(queue) });
  const tools = [
    tool('Fan Out', 'fanOut', 'pages'),
    tool('Dispatch', 'dispatch', 'notes'),
    tool('Get Task', 'get', 'notes'),
  ];
  const made = draft(
    'An agent with tools',
    [
      { ...node.trigger('research'), name: 'Research' },
      { ...node.agent(), name: AGENT },
      modelOf(known),
      ...tools,
    ],
    [
      ...inTurn('Research', AGENT),
      { from: MODEL, to: AGENT, as: 'ai_languageModel' },
      ...tools.map(({ name }) => ({ from: name, to: AGENT, as: 'ai_tool' }) as const),
    ],
  );
  return positioned(made, [
    [0, 0],
    [240, 0],
    [240, 256],
    [464, 256],
    [624, 256],
    [784, 256],
  ]);
}

/** Builds a webhook workflow whose agent runs behind a queue. */
export function convertedWebhook(known: KnownCredentials): WorkflowDraft {
  const queue = byName('questions');
  const made = draft(
    'Answer questions',
    [
      builtIn('Webhook', 'webhook', 2, {
        httpMethod: 'POST',
        path: 'ask',
        responseMode: 'responseNode',
      }),
      ownNode(known, 'Run in Parallel', 'runInParallel', { queue }),
      builtIn('Respond to Webhook', 'respondToWebhook', 1.4),
      builtIn('Respond with 503', 'respondToWebhook', 1.4, { options: { responseCode: 503 } }),
      ownNode(known, 'Agent Swarm Trigger', 'agentSwarmTrigger', { queue }),
      { ...nodesOf(known, '').agent(), name: AGENT },
      modelOf(known),
    ],
    [
      ...inTurn('Webhook', 'Run in Parallel', 'Respond to Webhook'),
      { from: 'Run in Parallel', to: 'Respond with 503', output: 1 },
      ...inTurn('Agent Swarm Trigger', AGENT),
      { from: MODEL, to: AGENT, as: 'ai_languageModel' },
    ],
  );
  return positioned(made, [
    [0, 0],
    [240, 0],
    [608, -16],
    [608, 144],
    [0, 256],
    [240, 256],
    [240, 448],
  ]);
}
