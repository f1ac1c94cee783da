import { ai, core, type Flow, type Part } from './flow';
import { PRICES, type Behaviour } from './mockModels';

/** Building blocks for the test workflows in `shapes.ts`. Each step on the main path outputs one item. */

export const byId = (value: string) => ({ __rl: true, mode: 'id', value });
export const prompt = ({ text }: Flow) => ({ promptType: 'define', text });

const CHAT_MODELS = {
  /** OpenAI Chat Model with the Responses API, which is the node's default. */
  openAi: (model: string, options: object) =>
    ai('Model', 'lmChatOpenAi', 1.3, { model: byId(model), options }, 'openAiApi'),
  webSearch: (model: string, options: object) => {
    const builtInTools = { webSearch: { searchContextSize: 'low' } };
    return ai(
      'Model',
      'lmChatOpenAi',
      1.3,
      { model: byId(model), builtInTools, options },
      'openAiApi',
    );
  },
  /**
   * OpenAI Chat Model with Chat Completions. AI Agent 2.2, Auto-Fix and some parsers in n8n 2.0 do not work with the
   * Responses API.
   */
  completions: (model: string, options: object) =>
    ai('Model', 'lmChatOpenAi', 1.2, { model: byId(model), options }, 'openAiApi'),
  anthropic: (model: string, options: object) =>
    ai('Model', 'lmChatAnthropic', 1.3, { model: byId(model), options }, 'anthropicApi'),
  gemini: (model: string, options: object) =>
    ai(
      'Model',
      'lmChatGoogleGemini',
      1.1,
      { modelName: `models/${model}`, options },
      'googlePalmApi',
    ),
  openRouter: (model: string, options: object) =>
    ai('Model', 'lmChatOpenRouter', 1, { model, options }, 'openRouterApi'),
};

export interface ModelOptions extends Behaviour {
  readonly vendor?: keyof typeof CHAT_MODELS;
  /** The index of the parent node's input to connect the model to. */
  readonly input?: number;
  /** Puts a Rate-Limited Chat Model between the model and its parent. */
  readonly isLimited?: boolean;
  /** The Budget of that Rate-Limited Chat Model. */
  readonly budget?: object;
  readonly name?: string;
}

export function chatModel(flow: Flow, parent: string, given: ModelOptions = {}): void {
  const { vendor = 'openAi', input = 0, isLimited, budget, name = 'Model', ...behaviour } = given;
  const options = behaviour.fault ? { maxRetries: 0 } : {};
  const model = { ...CHAT_MODELS[vendor](flow.stage.models.add(behaviour), options), name };
  if (isLimited) flow.attach(model, limitedModel(flow, parent, input, budget), 'ai_languageModel');
  else flow.attach(model, parent, 'ai_languageModel', input);
}

export function limitedModel(flow: Flow, parent: string, input = 0, budget = {}): string {
  const limited = flow.node.limitedModel('', { prices: PRICES, reuseAnswers: true, budget });
  return flow.attach(limited, parent, 'ai_languageModel', input);
}

export function chain(flow: Flow, model?: ModelOptions): void {
  const root = ai('Chain', 'chainLlm', 1.9, { ...prompt(flow), batching: {} });
  chatModel(flow, flow.append(root), model);
}

/** Appends an AI Agent with no sub-nodes, and returns its name. */
export function bareAgent(flow: Flow, version = 3.1, parameters = {}, more: Partial<Part> = {}) {
  const root = ai('Agent', 'agent', version, { ...prompt(flow), options: {}, ...parameters });
  return flow.append({ ...root, ...more });
}

export function calculator(flow: Flow, parent: string): void {
  flow.attach(ai('Calculator', 'toolCalculator', 1), parent, 'ai_tool');
}

export function memory(flow: Flow, parent: string): void {
  const sessionKey = `=${flow.stage.name} ${parent} {{ $('Trigger').first().json.task_id }}`;
  const parameters = { sessionIdType: 'customKey', sessionKey };
  flow.attach(ai('Memory', 'memoryBufferWindow', 1.3, parameters), parent, 'ai_memory');
}

/** Appends an agent with a chat memory and a tool. The agent calls the tool once, so it makes two LLM requests. */
export function agent(flow: Flow, version?: number, model?: ModelOptions): void {
  const root = bareAgent(flow, version);
  chatModel(flow, root, model);
  calculator(flow, root);
  memory(flow, root);
}

/** Attaches a Model Selector that chooses the second of two models. */
export function selector(flow: Flow, parent: string, model: ModelOptions = {}): void {
  const { conditions } = flow.node.when('', 'same', 'same').parameters;
  const part = ai('Selector', 'modelSelector', 1, {
    rules: { rule: [{ modelIndex: 2, conditions }] },
  });
  const name = flow.attach(part, parent, 'ai_languageModel');
  for (const input of [0, 1]) chatModel(flow, name, { ...model, input });
}

function embeddings(flow: Flow, store: string): void {
  const parameters = { model: flow.stage.models.add(), options: {} };
  const part = ai('Embeddings', 'embeddingsOpenAi', 1.2, parameters, 'openAiApi');
  flow.attach(part, store, 'ai_embedding');
}

const vectorStore = ({ stage }: Flow, parameters: object) =>
  ai('Store', 'vectorStoreInMemory', 1.3, { memoryKey: byId(stage.name), ...parameters });

/** Appends a node that clears the vector store and inserts a document, so that a retry sees the same contents. */
export function insertDocuments(flow: Flow): void {
  const store = flow.append(vectorStore(flow, { mode: 'insert', clearStore: true }));
  embeddings(flow, store);
  const parameters = { jsonMode: 'expressionData', jsonData: flow.text, options: {} };
  flow.attach(ai('Loader', 'documentDefaultDataLoader', 1.1, parameters), store, 'ai_document');
  firstItem(flow);
}

export function searchDocuments(flow: Flow, parent: string): void {
  embeddings(flow, flow.attach(vectorStore(flow, { mode: 'retrieve' }), parent, 'ai_vectorStore'));
}

/** Adds an agent that answers from the inserted documents through a Vector Store Question Answer Tool. */
export function agentWithDocuments(flow: Flow, model: ModelOptions = {}): void {
  const root = bareAgent(flow);
  chatModel(flow, root, model);
  const lookup = ai('Lookup', 'toolVectorStore', 1.1, { description: 'Invoices' });
  const tool = flow.attach(lookup, root, 'ai_tool');
  chatModel(flow, tool, model);
  searchDocuments(flow, tool);
}

export function firstItem(flow: Flow): void {
  flow.append(core('First', 'limit', 1));
}

export function setItem(flow: Flow, json: object): void {
  flow.append(core('Set', 'set', 3.4, { mode: 'raw', jsonOutput: JSON.stringify(json) }));
}

const VENDOR_NODES = {
  openAi: (model: string, values: object) =>
    ai('OpenAI', 'openAi', 2.3, { modelId: byId(model), responses: values }, 'openAiApi'),
  openAi1: (model: string, messages: object) =>
    ai('OpenAI', 'openAi', 1.8, { modelId: byId(model), messages }, 'openAiApi'),
  anthropic: (model: string, messages: object) =>
    ai('Anthropic', 'anthropic', 1, { modelId: byId(model), messages }, 'anthropicApi'),
  gemini: (model: string, messages: object) =>
    ai(
      'Gemini',
      'googleGemini',
      1.2,
      { modelId: byId(`models/${model}`), messages },
      'googlePalmApi',
    ),
};

/** Appends a vendor node with the "Message a Model" operation, and returns its name. */
export function messageModel(
  flow: Flow,
  vendor: keyof typeof VENDOR_NODES = 'openAi',
  { name, ...behaviour }: Behaviour & { readonly name?: string } = {},
): string {
  const messages = { values: [{ content: flow.text }] };
  const part = VENDOR_NODES[vendor](flow.stage.models.add(behaviour), messages);
  return flow.append({ ...part, name: name ?? part.name });
}

export function generateImage(flow: Flow): void {
  const parameters = { resource: 'image', model: 'dall-e-3', prompt: flow.text };
  flow.append(ai('Image', 'openAi', 1.8, parameters, 'openAiApi'));
}

/** Appends two OpenAI nodes that generate speech and then transcribe it. */
export function speakAndTranscribe(flow: Flow): void {
  const audio = (name: string, parameters: object) =>
    flow.append(ai(name, 'openAi', 2.3, { resource: 'audio', ...parameters }, 'openAiApi'));
  audio('Speech', { operation: 'generate', input: flow.text });
  audio('Transcript', { operation: 'transcribe' });
}

/**
 * Appends an HTTP Request node that calls Chat Completions. Without the OpenAI credential, metering cannot recognise
 * the mock's URL as an LLM provider.
 */
export function httpRequest(flow: Flow, { hasCredential = true } = {}): void {
  const { url, models } = flow.stage;
  const messages = [{ role: 'user', content: 'Is it late?' }];
  const part = core('HTTP', 'httpRequest', 4.2, {
    method: 'POST',
    url: `${url}/chat/completions`,
    ...(hasCredential && {
      authentication: 'predefinedCredentialType',
      nodeCredentialType: 'openAiApi',
    }),
    sendBody: true,
    specifyBody: 'json',
    jsonBody: JSON.stringify({ model: models.add(), messages }),
  });
  flow.append({ ...part, credential: hasCredential ? 'openAiApi' : undefined });
}

/** Appends an Agent Swarm node that performs `operation` on the workflow's rate limit, and returns its name. */
export function rateLimit(flow: Flow, operation: string, parameters: object): string {
  const name = { __rl: true, mode: 'name', value: flow.stage.name };
  return flow.append(
    flow.node.task(operation, operation, { resource: 'rateLimit', rateLimit: name, ...parameters }),
  );
}

/**
 * Appends a read-only Agent Swarm node. With a version 3 trigger, it starts metering in a sub-workflow or resumed
 * execution.
 */
export function packageNode(flow: Flow): void {
  flow.append(flow.node.task('Get Task', 'get', { task: 'delivery' }));
}

/** Returns the key under which a workflow posts its resume URLs to the mock side-effect server (the witness). */
export const resumeKey = (name: string): string => `${name}-resume`;

/**
 * Suspends the execution until its resume URL is called.
 *
 * @param before adds nodes right before the Wait node
 */
export function suspend(flow: Flow, before?: (flow: Flow) => void): void {
  const tell = flow.node.effect(resumeKey(flow.stage.name), '={{ { url: $execution.resumeUrl } }}');
  flow.append({ ...tell, name: 'Send Resume URL' });
  before?.(flow);
  flow.append(flow.node.wait());
}

/** Suspends the execution until a person approves in Telegram. The witness takes the place of Telegram's server. */
export function approval(flow: Flow): void {
  const parameters = { operation: 'sendAndWait', chatId: '1', message: 'Send it?', options: {} };
  flow.append({ ...core('Approval', 'telegram', 1.2, parameters), credential: 'telegramApi' });
}

/** Appends the shortest timed wait for which n8n suspends the execution. */
export function longWait(flow: Flow): void {
  flow.append(core('Long Wait', 'wait', 1.1, { amount: 66, unit: 'seconds' }));
}

/** Appends a call of a new sub-workflow. */
export async function call(flow: Flow, build: (inner: Flow) => unknown, more: Partial<Part> = {}) {
  flow.append({ ...flow.node.call(await flow.subWorkflow(build)), ...more });
}
