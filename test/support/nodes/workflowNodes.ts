import type { AINodeConnectionType } from 'n8n-workflow';

import type { RunningN8n } from '../n8n/n8n';
import type { SavedWorkflow, WorkflowDraft } from '../n8n/n8nRecords';
import { newestAgent } from '../n8n/newestAgent';
import { NEWEST_VERSION } from './nodeVersions';
import { ACTION, effectNode, placed, triggerNode, type Credentials } from '../n8n/swarmWorld';
import { modelParameters } from './nodeParameters';

const LIMITED_MODEL = 'n8n-nodes-agent-swarm.rateLimitedChatModel';

type Node = WorkflowDraft['nodes'][number];
export type NodeDraft = Omit<Node, 'id' | 'position'>;

/** A connection between two nodes. It uses the first main output by default; `as` selects an AI connection type. */
export interface Link {
  readonly from: string;
  readonly to: string;
  readonly output?: number;
  /** The input index, if the target has several inputs of one type, such as an agent's main and fallback models. */
  readonly input?: number;
  readonly as?: AINodeConnectionType;
}

/** Returns the links that connect the named nodes in sequence: `a -> b -> c`. */
export const inTurn = (...names: string[]): Link[] =>
  names.slice(1).map((to, index) => ({ from: names[index] ?? '', to }));

export function draft(
  name: string,
  nodes: readonly NodeDraft[],
  links: readonly Link[],
  settings: WorkflowDraft['settings'] = {},
): WorkflowDraft {
  const connections: WorkflowDraft['connections'] = {};
  for (const { from, to, output = 0, input = 0, as = 'main' } of links) {
    const outputs = ((connections[from] ??= {})[as] ??= []);
    while (outputs.length <= output) outputs.push([]);
    outputs[output]?.push({ node: to, type: as, index: input });
  }
  return {
    name,
    nodes: placed(nodes),
    connections,
    settings: { executionOrder: 'v1', ...settings },
  };
}

export async function publish(
  { api }: Pick<RunningN8n, 'api'>,
  made: WorkflowDraft,
): Promise<SavedWorkflow> {
  const workflow = await api.createWorkflow(made);
  await api.activate(workflow);
  return workflow;
}

const base = (
  name: string,
  type: string,
  typeVersion: number,
  parameters: object,
  more: Partial<NodeDraft> = {},
): NodeDraft => ({
  name,
  type,
  typeVersion,
  parameters: parameters as Node['parameters'],
  ...more,
});

/** Builds one of n8n's own nodes. `type` is its name without the package prefix, such as `set`. */
export const builtIn = (
  name: string,
  type: string,
  typeVersion: number,
  parameters: object = {},
): NodeDraft => base(name, `n8n-nodes-base.${type}`, typeVersion, parameters);

/** Builds an If node that routes to output 0 if the two values are equal, and otherwise to output 1. */
const when = (name: string, leftValue: string, rightValue: string | number): NodeDraft =>
  base(name, 'n8n-nodes-base.if', 2.2, {
    conditions: {
      options: { caseSensitive: true, typeValidation: 'strict', version: 2 },
      combinator: 'and',
      conditions: [
        {
          id: 'a',
          leftValue,
          rightValue,
          operator: { type: typeof rightValue, operation: 'equals' },
        },
      ],
    },
  });

/** Returns node builders that use the given credentials and side-effect server URL. */
export function nodesOf(credentials: Credentials, witnessUrl: string) {
  return {
    trigger: (queue: string, parameters: object = {}): NodeDraft =>
      triggerNode(credentials, queue, { prefetch: 5, ...parameters }),
    task: (name: string, operation: string, parameters: object = {}) =>
      base(
        name,
        ACTION,
        NEWEST_VERSION,
        { resource: 'task', operation, ...parameters },
        { credentials },
      ),
    /** Builds an Agent Swarm task operation as a tool for an AI agent. */
    taskTool: (name: string, operation: string, parameters: object = {}) =>
      base(
        name,
        `${ACTION}Tool`,
        NEWEST_VERSION,
        { resource: 'task', operation, ...parameters },
        { credentials },
      ),
    http: (name: string, url: string, more: Partial<NodeDraft> = {}) =>
      base(name, 'n8n-nodes-base.httpRequest', 4.2, { url, options: {} }, more),
    /** Builds a node that posts the item to the side-effect server. */
    effect: (key?: string, body?: string): NodeDraft => effectNode({ url: witnessUrl }, key, body),
    stop: (errorMessage = 'after the outcome') =>
      base('Break', 'n8n-nodes-base.stopAndError', 1, { errorMessage }),
    /** Builds a Set node that replaces the item's data, removing all task fields. */
    forget: () =>
      base('Forget', 'n8n-nodes-base.set', 3.4, { mode: 'raw', jsonOutput: '{"other": true}' }),
    /** Builds an If node that routes a task's first attempt to output 0 and all later attempts to output 1. */
    firstAttempt: () => when('First?', '={{ $json.swarm.attempt }}', 1),
    when,
    /** Builds a Merge node that appends the items of its second input to those of its first. */
    merge: () => base('Merge', 'n8n-nodes-base.merge', 3.2, {}),
    wait: () => base('Wait', 'n8n-nodes-base.wait', 1.1, { resume: 'webhook', options: {} }),
    called: () =>
      base('Called', 'n8n-nodes-base.executeWorkflowTrigger', 1.1, { inputSource: 'passthrough' }),
    call: (id: string) =>
      base('Call', 'n8n-nodes-base.executeWorkflow', 1.2, {
        workflowId: reference(id),
        options: {},
      }),
    callTool: (id: string) =>
      base('Ask', '@n8n/n8n-nodes-langchain.toolWorkflow', 2.2, {
        description: 'Ends the task',
        workflowId: reference(id),
        workflowInputs: { mappingMode: 'defineBelow', value: {}, schema: [] },
      }),
    agent: (version = newestAgent()) =>
      base('Agent', '@n8n/n8n-nodes-langchain.agent', version, {
        promptType: 'define',
        text: 'Do what your tool is for.',
        options: {},
      }),
    chain: () =>
      base('Chain', '@n8n/n8n-nodes-langchain.chainLlm', 1.7, {
        promptType: 'define',
        text: "=task_id: {{ $('Trigger').item.json.task_id }}",
        batching: {},
      }),
    model: (openAiApi: { id: string; name: string }) =>
      base(
        'Model',
        '@n8n/n8n-nodes-langchain.lmChatOpenAi',
        1.3,
        { model: { __rl: true, mode: 'list', value: 'gpt-5-mini' }, options: {} },
        { credentials: { openAiApi } },
      ),
    /** Builds a Rate-Limited Chat Model, which makes every request of its connected model wait for `rateLimit`. */
    limitedModel: (
      rateLimit: string,
      parameters: object = {},
      name = 'Limited Model',
      version = NEWEST_VERSION,
    ) =>
      base(
        name,
        LIMITED_MODEL,
        version,
        modelParameters(
          { rateLimit: { __rl: true, mode: 'name', value: rateLimit }, ...parameters },
          version,
        ),
        { credentials },
      ),
    /** Builds a Webhook node that responds with the output of the workflow's last node. */
    webhook: (path: string) =>
      base(
        'Webhook',
        'n8n-nodes-base.webhook',
        2,
        { httpMethod: 'POST', path, responseMode: 'lastNode', options: {} },
        { webhookId: path },
      ),
    start: () => base('Start', 'n8n-nodes-base.manualTrigger', 1, {}),
  };
}

const reference = (value: string) => ({ __rl: true, mode: 'id', value });
