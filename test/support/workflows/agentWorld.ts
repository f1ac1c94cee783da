import { rateLimiterFor, type RateLimiter } from '../../../src';
import { closeIdleRedisClients } from '../../../src/base/redis/client';
import type { CredentialReference, ExecutionRecord } from '../n8n/n8nRecords';
import { newestAgent } from '../n8n/newestAgent';
import { NEWEST_VERSION } from '../nodes/nodeVersions';
import { type Resources, startOwning } from '../process/owned';
import { startProvider, type Provider, type ProviderOptions } from '../llm/provider';
import type { SharedMode } from '../n8n/sharedN8n';
import { joinSwarmWorld } from '../n8n/sharedWorld';
import { ACTION, type SwarmWorld } from '../n8n/swarmWorld';
import { watchTasks, type Tasks } from '../clients/watchTasks';
import type { WitnessOptions } from '../mocks/witness';
import { draft, nodesOf, type Link, type NodeDraft } from '../nodes/workflowNodes';

/** A test fixture (n8n, RabbitMQ and Redis) with a mock LLM provider for n8n's chat models. */
export interface AgentWorld extends SwarmWorld {
  readonly node: ReturnType<typeof nodesOf>;
  readonly provider: Provider;
  readonly openAi: CredentialReference;
  readonly tasks: Tasks;
  /** Accesses the rate limits in Redis from the test process, outside n8n. */
  readonly rateLimits: RateLimiter['rateLimits'];
  /** Registers a test's own resource, which then stops with the fixture. */
  readonly onStop: Resources['onStop'];
  /** Creates a workflow, starts a manual execution and returns the execution ID. */
  start(nodes: NodeDraft[], links: Link[]): Promise<string>;
  /** Like `start`, but waits for the execution to end and returns its record. */
  run(nodes: NodeDraft[], links: Link[]): Promise<ExecutionRecord>;
}

export function startAgentWorld(
  mode: SharedMode,
  options: Partial<ProviderOptions> = {},
  witness?: WitnessOptions,
): Promise<AgentWorld> {
  return startOwning(async ({ own, onStop, stop }) => {
    const provider = await own(startProvider(options));
    const world = await own(joinSwarmWorld(mode, witness));
    onStop(closeIdleRedisClients);
    const tasks = await watchTasks(world.keys);
    onStop(async () => tasks.stop());
    const { api } = world.n8n;
    const openAi = await api.createCredential({
      name: 'model',
      type: 'openAiApi',
      data: { apiKey: 'any', url: provider.url },
    });
    const node = nodesOf(world.credentials, world.witness.url);
    const start = async (nodes: NodeDraft[], links: Link[]) => {
      const { id } = await api.createWorkflow(draft('by hand', [node.start(), ...nodes], links));
      return String((await api.runManually(id, 'Start')).executionId);
    };
    return {
      ...world,
      node,
      provider,
      openAi,
      tasks,
      start,
      stop,
      onStop,
      rateLimits: rateLimiterFor(world.redis).rateLimits,
      run: async (nodes, links) => await api.executionEnd(await start(nodes, links)),
    };
  });
}

/** Makes the mock provider request two tool calls before it gives an agent the final response. */
export const TWO_TOOL_CALLS: ProviderOptions['toolCalls'] = ({ tools, toolResults }) =>
  toolResults.length < 2
    ? tools.slice(0, 1).map((name) => ({ name, arguments: { input: '2 + 2' } }))
    : [];
export const CALLS_OF_AN_AGENT = 3;

/** Builds a node from n8n's LangChain package. */
export const aiNode = (
  name: string,
  type: string,
  typeVersion: number,
  parameters: object,
  credentials?: Record<string, CredentialReference>,
): NodeDraft => ({
  name,
  type: `@n8n/n8n-nodes-langchain.${type}`,
  typeVersion,
  parameters: parameters as NodeDraft['parameters'],
  ...(credentials && { credentials }),
});

/**
 * Builds an OpenAI Chat Model node that uses `rateLimit` as its model name. A test can use that name to find its own
 * requests in the mock provider's log.
 */
export function openAiModel(
  { openAi: openAiApi }: AgentWorld,
  rateLimit: string,
  version = 1.3,
  more: object = {},
): NodeDraft {
  const model = version >= 1.2 ? { __rl: true, mode: 'list', value: rateLimit } : rateLimit;
  return aiNode('Model', 'lmChatOpenAi', version, { model, options: {}, ...more }, { openAiApi });
}

const PROMPT = { promptType: 'define', text: 'Add two and two.' };

export const chainRoot = (version = 1.7): NodeDraft =>
  aiNode('Root', 'chainLlm', version, {
    ...(version >= 1.3 ? PROMPT : { prompt: '=Add two and two.' }),
    batching: {},
  });

export const agentRoot = (version = newestAgent(), more: object = {}): NodeDraft =>
  aiNode('Root', 'agent', version, { ...PROMPT, agent: 'toolsAgent', options: {}, ...more });

export const calculator = (): NodeDraft => aiNode('Sum', 'toolCalculator', 1, {});
export const TOOL_LINK: Link = { from: 'Sum', to: 'Root', as: 'ai_tool' };
export const MODEL_LINKS: Link[] = [
  { from: 'Model', to: 'Limited Model', as: 'ai_languageModel' },
  { from: 'Limited Model', to: 'Root', as: 'ai_languageModel' },
];

/** Builds an AI Agent node with `text` as its prompt. */
export function agentWith(
  { node }: AgentWorld,
  name: string,
  text: string,
  options = {},
): NodeDraft {
  const agent = node.agent();
  return { ...agent, name, parameters: { ...agent.parameters, text, options } };
}

/** Builds a tool node that exposes an Agent Swarm operation to an agent. */
export const toolOf = (
  { credentials }: AgentWorld,
  name: string,
  resource: string,
  operation: string,
  more: object = {},
): NodeDraft => ({
  name,
  type: `${ACTION}Tool`,
  typeVersion: NEWEST_VERSION,
  credentials,
  parameters: { resource, operation, ...more },
});

/** Connects an agent to the node "Model" and to its tools. */
export const equip = (to: string, ...tools: string[]): Link[] => [
  { from: 'Model', to, as: 'ai_languageModel' },
  ...tools.map((from): Link => ({ from, to, as: 'ai_tool' })),
];
