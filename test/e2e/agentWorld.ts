import { rateLimiterFor, type RateLimiter } from '../../src';
import { closeIdleRedisClients } from '../../src/redis/client';
import type { CredentialReference, ExecutionRecord } from '../support/n8nRecords';
import { newestAgent } from '../support/newestAgent';
import { NEWEST_VERSION } from '../support/nodeVersions';
import { startOwning } from '../support/owned';
import { startProvider, type Provider, type ProviderOptions } from '../support/provider';
import type { SharedMode } from '../support/sharedN8n';
import { joinSwarmWorld } from '../support/sharedWorld';
import { ACTION, type SwarmWorld } from '../support/swarmWorld';
import { watchTasks, type Tasks } from '../support/watchTasks';
import type { WitnessOptions } from '../support/witness';
import { draft, nodesOf, type Link, type NodeDraft } from '../support/workflowNodes';

/** A world with a provider for the chat models of n8n. */
export interface AgentWorld extends SwarmWorld {
  readonly node: ReturnType<typeof nodesOf>;
  readonly provider: Provider;
  readonly openAi: CredentialReference;
  readonly tasks: Tasks;
  /** The rate limits as another process sees them. */
  readonly rateLimits: RateLimiter['rateLimits'];
  /** Starts a workflow by hand, and returns the ID of the execution. */
  start(nodes: NodeDraft[], links: Link[]): Promise<string>;
  /** The same, and waits for its end. */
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
      rateLimits: rateLimiterFor(world.redis).rateLimits,
      run: async (nodes, links) => await api.executionEnd(await start(nodes, links), 120_000),
    };
  });
}

/** Agents call their tool twice, and then answer. */
export const TWO_TOOL_CALLS: ProviderOptions['toolCalls'] = ({ tools, toolResults }) =>
  toolResults.length < 2
    ? tools.slice(0, 1).map((name) => ({ name, arguments: { input: '2 + 2' } }))
    : [];
export const CALLS_OF_AN_AGENT = 3;

/** A node of n8n's package for AI. */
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

/** OpenAI's chat model with the name of the rate limit, so that the provider can tell calls apart. */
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

/** An agent whose prompt is this text. */
export function agentWith(
  { node }: AgentWorld,
  name: string,
  text: string,
  options = {},
): NodeDraft {
  const agent = node.agent();
  return { ...agent, name, parameters: { ...agent.parameters, text, options } };
}

/** An operation of Agent Swarm as a tool. */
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
