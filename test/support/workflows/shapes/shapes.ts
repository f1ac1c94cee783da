import { ai, core, type Flow } from './flow';
import {
  agent,
  agentWithDocuments,
  approval,
  bareAgent,
  calculator,
  call,
  chain,
  chatModel,
  firstItem,
  generateImage,
  httpRequest,
  insertDocuments,
  limitedModel,
  longWait,
  memory,
  messageModel,
  type ModelOptions,
  packageNode,
  prompt,
  rateLimit,
  searchDocuments,
  selector,
  setItem,
  speakAndTranscribe,
  suspend,
} from './steps';

/** A test case for LLM metering: a typical AI workflow, and the request counts expected for it. */
export interface Shape {
  /**
   * Adds this test case's nodes to the workflow.
   *
   * @throws NotAvailable if the n8n under test lacks one of the nodes
   */
  build(flow: Flow): unknown;
  /**
   * The expected number of successful LLM requests per task. It detects a workflow that ends early without exercising
   * its nodes.
   */
  readonly requests: number;
  /** Number of requests that a retry must send again because the response cache cannot serve them. Default: 0. */
  readonly paidAgain?: number;
  /**
   * How many of this workflow's LLM requests may succeed when it is tested with a budget. Default: all but the last
   * request.
   */
  readonly withinBudget?: number;
  /** The nodes that the task's `usage` must list as unmetered. */
  readonly unmetered?: readonly string[];
  /** The version of the trigger. Default: the newest. */
  readonly version?: number;
}

const shape = (requests: number, build: Shape['build'], more: Partial<Shape> = {}): Shape => ({
  requests,
  build,
  ...more,
});

/** Combines several test workflows into one that runs their nodes in sequence. */
export const combine = (...shapes: readonly Shape[]): Shape => ({
  async build(flow) {
    for (const one of shapes) await one.build(flow);
  },
  requests: shapes.reduce((sum, { requests }) => sum + requests, 0),
  paidAgain: shapes.reduce((sum, { paidAgain = 0 }) => sum + paidAgain, 0),
  unmetered: shapes.flatMap(({ unmetered = [] }) => unmetered),
});

const fenced = (value: object) => `\`\`\`json\n${JSON.stringify(value)}\n\`\`\``;
const SUM_SCHEMA = { schemaType: 'fromJson', jsonSchemaExample: '{"sum": 4}' };
const COMPLETIONS: ModelOptions = { vendor: 'completions' };

function vendorAgent(flow: Flow, vendor: NonNullable<ModelOptions['vendor']>): void {
  const root = bareAgent(flow);
  chatModel(flow, root, { vendor });
  calculator(flow, root);
}

function subAgent(flow: Flow, version: number, model?: ModelOptions): string {
  const root = bareAgent(flow, version);
  chatModel(flow, root, model);
  const text = "={{ $fromAI('question', '', 'string') }}";
  const part = ai('Expert', 'agentTool', version, { toolDescription: 'Adds', text, options: {} });
  const expert = flow.attach(part, root, 'ai_tool');
  chatModel(flow, expert, model);
  return expert;
}

/**
 * Appends a Summarization Chain. Its default method, Map Reduce, is not covered, because it downloads a tokenizer and
 * tests run offline.
 */
function summarise(flow: Flow, summarizationMethod: 'stuff' | 'refine'): void {
  const options = { summarizationMethodAndPrompts: { values: { summarizationMethod } } };
  chatModel(flow, flow.append(ai('Summary', 'chainSummarization', 2.1, { options })));
}

async function subWorkflowTool(flow: Flow, build: Shape['build'], version?: number): Promise<void> {
  const root = bareAgent(flow, version);
  chatModel(flow, root, version ? COMPLETIONS : {});
  flow.attach(flow.node.callTool(await flow.subWorkflow(build)), root, 'ai_tool');
}

function meteredSubWorkflow(inner: Flow): void {
  packageNode(inner);
  chain(inner);
}

const REPORTED_TOKENS = {
  inputTokens: '={{ $json.usage.prompt_tokens }}',
  outputTokens: '={{ $json.usage.completion_tokens }}',
};

const reportModel = (flow: Flow) =>
  rateLimit(flow, 'reportUsage', {
    ...REPORTED_TOKENS,
    model: '={{ $json.model }}',
    rateLimit: undefined,
  });

const CHAT_MODELS = {
  chain: shape(1, (flow) => chain(flow)),
  // Use an agent, because chains in n8n 2.0 do not send a provider's built-in tools.
  builtInTools: shape(1, (flow) => chatModel(flow, bareAgent(flow), { vendor: 'webSearch' }), {
    paidAgain: 1,
  }),
  agent: shape(2, (flow) => agent(flow)),
  agent2: shape(2, (flow) => agent(flow, 2.2, COMPLETIONS)),
  agent1: shape(2, (flow) => agent(flow, 1.9)),
  agentAnthropic: shape(2, (flow) => vendorAgent(flow, 'anthropic')),
  agentGemini: shape(2, (flow) => vendorAgent(flow, 'gemini')),
  agentOpenRouter: shape(2, (flow) => vendorAgent(flow, 'openRouter')),
  parserAutoFix: shape(3, (flow) => {
    const root = bareAgent(flow, undefined, { hasOutputParser: true });
    chatModel(flow, root, { answer: 'four' });
    calculator(flow, root);
    memory(flow, root);
    const parser = ai('Parser', 'outputParserStructured', 1.3, { ...SUM_SCHEMA, autoFix: true });
    const answer = fenced({ output: { sum: 4 } });
    chatModel(flow, flow.attach(parser, root, 'ai_outputParser'), { ...COMPLETIONS, answer });
  }),
  parserDropsField: shape(1, (flow) => {
    const root = bareAgent(flow, 2.2, { hasOutputParser: true });
    const answer = `Here it is:\n${fenced({ output: { sum: 4, steps: 1 } })}`;
    chatModel(flow, root, { ...COMPLETIONS, answer });
    memory(flow, root);
    flow.attach(ai('Parser', 'outputParserStructured', 1.3, SUM_SCHEMA), root, 'ai_outputParser');
  }),
  parserItemList: shape(1, (flow) => {
    const root = bareAgent(flow, undefined, { hasOutputParser: true });
    // In n8n 2.0 this parser fails on the content parts of the Responses API.
    chatModel(flow, root, { ...COMPLETIONS, answer: 'one\ntwo\nthree\nfour' });
    memory(flow, root);
    flow.attach(ai('Parser', 'outputParserItemList', 1, { options: {} }), root, 'ai_outputParser');
  }),
  subAgent: shape(4, (flow) => calculator(flow, subAgent(flow, 3.1))),
  subAgent2: shape(3, (flow) => subAgent(flow, 2.2, COMPLETIONS)),
  extractor: shape(1, (flow) => {
    const root = ai('Extractor', 'informationExtractor', 1.2, { text: flow.text, ...SUM_SCHEMA });
    chatModel(flow, flow.append(root), { ...COMPLETIONS, answer: fenced({ sum: 4 }) });
  }),
  classifierAutoFix: shape(2, (flow) => {
    const root = ai('Classifier', 'textClassifier', 1.1, {
      inputText: flow.text,
      categories: { categories: [{ category: 'bill' }, { category: 'other' }] },
      options: { enableAutoFixing: true },
    });
    chatModel(flow, flow.append(root), {
      // Respond with invalid output first, to trigger n8n's auto-fix request. That request contains the word
      // "Completion", and gets valid output.
      answer: ({ input }) =>
        input.includes('Completion') ? fenced({ bill: true, other: false }) : 'a bill',
    });
  }),
  sentiment: shape(1, (flow) => {
    const root = ai('Sentiment', 'sentimentAnalysis', 1.1, { inputText: flow.text });
    const answer = fenced({ sentiment: 'Positive', strength: 1, confidence: 1 });
    chatModel(flow, flow.append(root), { ...COMPLETIONS, answer });
  }),
  summary: shape(2, (flow) => {
    setItem(flow, { first: 'The invoice is late.', second: 'The customer is unhappy.' });
    summarise(flow, 'refine');
  }),
  // The prompt includes the item's delivery token, which changes with each attempt, so the retry misses the response
  // cache.
  summaryOfWholeItem: shape(1, (flow) => summarise(flow, 'stuff'), { paidAgain: 1 }),
  guardrails: shape(2, (flow) => {
    const check = { value: { threshold: 0.7 } };
    const root = ai('Guardrails', 'guardrails', 2, {
      operation: 'classify',
      text: flow.text,
      guardrails: { jailbreak: check, nsfw: check },
    });
    const answer = JSON.stringify({ confidenceScore: 0, flagged: false });
    chatModel(flow, flow.append(root), { answer });
  }),
  modelSelector: shape(2, (flow) => {
    const root = bareAgent(flow);
    calculator(flow, root);
    selector(flow, root);
  }),
  fallbackModel: shape(2, (flow) => {
    const root = bareAgent(flow, undefined, { needsFallback: true });
    calculator(flow, root);
    chatModel(flow, root, { fault: { kind: 'status', status: 500 } });
    chatModel(flow, root, { input: 1 });
  }),
  twoChains: shape(2, (flow) => [chain(flow), chain(flow)]),
};

const EMBEDDINGS = {
  insertDocuments: shape(1, insertDocuments),
  questionAndAnswer: shape(3, (flow) => {
    insertDocuments(flow);
    const root = flow.append(ai('Answer', 'chainRetrievalQa', 1.7, prompt(flow)));
    chatModel(flow, root);
    const retriever = ai('Retriever', 'retrieverVectorStore', 1);
    searchDocuments(flow, flow.attach(retriever, root, 'ai_retriever'));
  }),
  vectorStoreTool: shape(4, (flow) => agentWithDocuments(flow)),
};

/**
 * Test workflows with a provider's own n8n node, such as OpenAI. Image and audio requests without a known price are
 * never blocked by a budget, so those workflows end with a text request that the budget can block.
 */
const VENDOR_NODES = {
  messageOpenAi: shape(1, (flow) => messageModel(flow)),
  messageOpenAi1: shape(1, (flow) => messageModel(flow, 'openAi1')),
  messageAnthropic: shape(1, (flow) => messageModel(flow, 'anthropic')),
  messageGemini: shape(1, (flow) => messageModel(flow, 'gemini')),
  messageAfter429: shape(1, (flow) => {
    const fault = { kind: 'status', status: 429, times: 1, retryAfterSeconds: 1 } as const;
    messageModel(flow, 'openAi', { fault });
  }),
  imageAndText: shape(2, (flow) => [generateImage(flow), messageModel(flow)], { paidAgain: 1 }),
  audioAndText: shape(3, (flow) => [speakAndTranscribe(flow), messageModel(flow)], {
    paidAgain: 2,
  }),
};

const HTTP_REQUESTS = {
  http: shape(1, (flow) => httpRequest(flow)),
  // The HTTP Request node sends the requests for all items concurrently.
  httpFiveItems: shape(5, (flow) => {
    setItem(flow, { list: [1, 2, 3, 4, 5] });
    flow.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'list' }));
    httpRequest(flow);
    firstItem(flow);
  }),
  httpWithWaitForCapacity: shape(2, (flow) => {
    chain(flow);
    const wait = rateLimit(flow, 'waitForCapacity', {
      inputTokens: 1000,
      maxOutputTokens: 100,
      options: { initialLimits: { requestsPerMinute: 1000 } },
    });
    httpRequest(flow);
    const reservation = `={{ $('${wait}').item.json.rate_limit.reservation }}`;
    rateLimit(flow, 'reportUsage', { ...REPORTED_TOKENS, reservation });
  }),
  // The Report Usage operation reports a request that was already metered automatically. The request must not count
  // twice.
  httpReportedAgain: shape(2, (flow) => [httpRequest(flow), reportModel(flow), chain(flow)]),
  // Without a provider credential, the request is not recognised as an LLM request, so only Report Usage records it.
  httpOnlyReported: shape(
    2,
    (flow) => [httpRequest(flow, { hasCredential: false }), reportModel(flow), chain(flow)],
    { paidAgain: 1 },
  ),
};

const CONTINUED = {
  subWorkflow: shape(2, async (flow) => {
    chain(flow);
    flow.append(flow.node.call(await flow.subWorkflow(meteredSubWorkflow)));
  }),
  subWorkflowTool: shape(3, (flow) => subWorkflowTool(flow, meteredSubWorkflow), {
    withinBudget: 1,
  }),
  afterWait: shape(3, (flow) => {
    messageModel(flow);
    suspend(flow);
    packageNode(flow);
    chain(flow);
    messageModel(flow, 'openAi1');
  }),
};

const CONTINUES = { onError: 'continueRegularOutput' } as const;
const twoRequests = (flow: Flow) => [chain(flow), messageModel(flow)];

/** Requests in other executions of the task, without a node of this package. They need n8n 2.30. */
export const FOLLOWED = {
  nestedSubWorkflows: shape(3, (flow) =>
    call(
      flow,
      async (outer) => [chain(outer), await call(outer, twoRequests, CONTINUES)],
      CONTINUES,
    ),
  ),
  workflowTool: shape(4, (flow) => subWorkflowTool(flow, twoRequests), { withinBudget: 2 }),
  workflowTool2: shape(4, (flow) => subWorkflowTool(flow, twoRequests, 2.2), { withinBudget: 2 }),
  nestedWorkflowTools: shape(
    5,
    (flow) => subWorkflowTool(flow, (outer) => subWorkflowTool(outer, chain)),
    { withinBudget: 2 },
  ),
  twoWaits: shape(3, (flow) => [
    chain(flow),
    suspend(flow),
    httpRequest(flow),
    approval(flow),
    chain(flow),
  ]),
  longWait: shape(2, (flow) => [longWait(flow), twoRequests(flow)]),
  approval: shape(2, (flow) => [chain(flow), approval(flow), messageModel(flow)]),
  waitInSubWorkflow: shape(2, (flow) =>
    call(flow, (inner) => [suspend(inner), twoRequests(inner)], CONTINUES),
  ),
  subWorkflowAfterApproval: shape(2, async (flow) => [
    approval(flow),
    await call(flow, twoRequests),
  ]),
  approvalInTool: shape(
    3,
    (flow) => subWorkflowTool(flow, (inner) => [approval(inner), chain(inner)]),
    { withinBudget: 1 },
  ),
};

const { messageOpenAi, messageOpenAi1, messageAnthropic, messageGemini, imageAndText } =
  VENDOR_NODES;
const vendors = combine(
  CHAT_MODELS.chain,
  messageOpenAi1,
  messageAnthropic,
  messageGemini,
  imageAndText,
);

const MIXED = {
  chainAndVendors: vendors,
  chainAndHttp: combine(CHAT_MODELS.chain, HTTP_REQUESTS.http),
  embeddingsChainVendorHttp: combine(
    ...[EMBEDDINGS.insertDocuments, CHAT_MODELS.chain, messageOpenAi, HTTP_REQUESTS.http],
  ),
  everyKind: combine(
    ...[EMBEDDINGS.insertDocuments, CONTINUED.subWorkflowTool, vendors, HTTP_REQUESTS.http],
  ),
  // The budget runs out inside an agent node that is set to continue on error.
  continueOnError: shape(
    4,
    (flow) => {
      const root = bareAgent(flow, undefined, {}, { onError: 'continueRegularOutput' });
      chatModel(flow, root);
      calculator(flow, root);
      messageModel(flow);
      httpRequest(flow);
    },
    { withinBudget: 1 },
  ),
};

/** Workflows without Rate-Limited Chat Model, in which the trigger meters every request. */
export const METERED = {
  ...CHAT_MODELS,
  ...EMBEDDINGS,
  ...VENDOR_NODES,
  ...HTTP_REQUESTS,
  ...CONTINUED,
  ...FOLLOWED,
  ...MIXED,
};

/** Workflows with a Rate-Limited Chat Model, in which no request may be counted twice. */
export const BESIDE_LIMITED_MODEL = {
  limitedAgent: shape(2, (flow) => agent(flow, undefined, { isLimited: true })),
  oneOfTwoLimited: shape(2, (flow) => [chain(flow, { isLimited: true }), chain(flow)]),
  limitedAboveSelector: shape(2, (flow) => {
    const root = bareAgent(flow);
    calculator(flow, root);
    selector(flow, limitedModel(flow, root));
  }),
  limitedBelowSelector: shape(2, (flow) => {
    const root = bareAgent(flow);
    calculator(flow, root);
    selector(flow, root, { isLimited: true });
  }),
};

/**
 * Test workflows in which some LLM requests are not metered. A version 3 trigger meters a sub-workflow or a resumed
 * execution only once a node of this package has run there.
 */
export const UNMETERED = {
  plainSubWorkflow: shape(
    1,
    async (flow) => {
      const id = await flow.subWorkflow((inner) => chain(inner, { name: 'Inner Model' }));
      flow.append(flow.node.call(id));
    },
    { version: 3, unmetered: ['Sub-workflow / Inner Model'] },
  ),
  plainSubWorkflowTool: shape(
    3,
    (flow) => subWorkflowTool(flow, (inner) => chain(inner, { name: 'Tool Model' })),
    { version: 3, unmetered: ['Sub-workflow / Tool Model'] },
  ),
  plainAfterWait: shape(
    2,
    (flow) => {
      messageModel(flow);
      suspend(flow);
      messageModel(flow, 'openAi1', { name: 'Resumed Message' });
    },
    { version: 3, unmetered: ['Resumed Message'] },
  ),
};
