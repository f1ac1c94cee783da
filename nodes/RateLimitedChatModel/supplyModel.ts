import type { INodeExecutionData, ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import {
  beginCall,
  rateLimiterFor,
  type RedisSettings,
  sha256,
  ValidationError,
  withRedis,
} from '../../src';
import { redisOf } from '../shared/credentials';
import { firstOf, nodeErrorOf } from '../shared/errors';
import { liveTokenOf, ownDeliveries } from '../executions/deliveryFinder';
import { followResumed } from '../executions/executionEnd';
import { isTest } from '../internals/execution';
import { CallCosts } from './callCosts';
import { type CallTasks, tasksOfCall } from './tasksOfCall';
import { baseUrlOf, type Estimating, providerOf, readRequest } from './estimate';
import { refuseFixedPrompts } from './fixedPrompts';
import {
  type BlockingCallback,
  executionView,
  fieldsOf,
  parentContext,
  type StartParams,
} from './langchain';
import { followPlans } from '../internals/interceptModel';
import { gateOwnRetries } from '../internals/modelRetries';
import { RateLimitCallback, traceOfRun } from './rateLimitCallback';
import { readBudget, readGateSettings, readPrices, tenantOfAll } from './settings';
import { TaskCalls } from './reuseAndStop';

/**
 * The callback of each node in a list of callbacks. A list lives longer than a callback when a node returns the same
 * model again.
 */
const attached = new WeakMap<unknown[], Map<string, BlockingCallback>>();

/**
 * Adds the rate limit as the first callback of a model, once for each node.
 *
 * Changes the existing lists of callbacks instead of assigning a new one: binding tools creates another model from the
 * fields of the first, with its list, and would ignore a new one. If a node in between assigned its own list (Model
 * Selector), both lists are changed.
 */
export function attachToModel(
  model: unknown,
  node: string,
  gate: RateLimitCallback,
  estimating: Estimating,
  calls?: TaskCalls,
  checked = (callback: BlockingCallback) => callback,
): void {
  const limiting = callbackOf(gate, model, estimating);
  const modelOf = (params?: StartParams) => readRequest([], params, model, estimating).model;
  const callback = checked(calls?.around(limiting, modelOf) ?? limiting);
  if (calls) followPlans(model);
  for (const list of callbackLists(model)) {
    const byNode = attached.get(list) ?? new Map<string, BlockingCallback>();
    attached.set(list, byNode);
    const earlier = byNode.get(node);
    const at = earlier ? list.indexOf(earlier) : -1;
    if (at >= 0) list[at] = callback;
    else list.unshift(callback);
    byNode.set(node, callback);
  }
}

/** @throws ValidationError when the model has no list of callbacks, without which its calls cannot be delayed */
function callbackLists(model: unknown): Set<unknown[]> {
  const notLimited = (problem: string) =>
    new ValidationError(
      'Model',
      `${problem}, so its calls cannot be limited`,
      'Connect a chat model of n8n to this node.',
    );
  if (typeof model !== 'object' || model === null) throw notLimited('is missing');
  const holder = model as { callbacks?: unknown };
  holder.callbacks ??= [];
  const { callbacks } = holder;
  if (!Array.isArray(callbacks)) throw notLimited('keeps its callbacks in an unknown form');
  const lists = new Set<unknown[]>([callbacks as unknown[]]);
  for (const fields of [fieldsOf(model).fields, fieldsOf(model).lc_kwargs]) {
    if (typeof fields !== 'object' || fields === null) continue;
    const source = fields as { callbacks?: unknown };
    source.callbacks ??= callbacks;
    if (Array.isArray(source.callbacks)) lists.add(source.callbacks as unknown[]);
  }
  return lists;
}

function callbackOf(
  gate: RateLimitCallback,
  model: unknown,
  estimating: Estimating,
): BlockingCallback {
  return {
    awaitHandlers: true,
    raiseError: true,
    handleChatModelStart: (_llm, messages, id, _parent, params) =>
      gate.enter(id, readRequest(messages.flat(), params, model, estimating)),
    handleLLMStart: (_llm, prompts, id, _parent, params) =>
      gate.enter(id, readRequest(prompts, params, model, estimating)),
    handleLLMEnd: (result, id) => gate.end(id, result),
    handleLLMError: (error, id) => {
      const failed = gate.fail(id, error);
      explainMissingApi(error, model);
      return failed;
    },
  };
}

/**
 * n8n's OpenAI node uses the newer API of OpenAI unless a person switches it off. Most compatible servers have only the
 * older one: they answer 404, or something in which LangChain finds no list.
 */
function explainMissingApi(error: unknown, model: unknown): void {
  const isCompatible = providerOf(model) === 'openai_compatible';
  if (!isCompatible || fieldsOf(model).useResponsesApi !== true || !(error instanceof Error))
    return;
  if (!(error instanceof TypeError) && fieldsOf(error).status !== 404) return;
  error.message = `Switch off Use Responses API in the OpenAI node, because this server may not have it: ${error.message}`;
}

/**
 * Returns the connected model, whose calls now wait for the rate limit. n8n calls this for every item and every step of
 * an agent.
 */
export async function supplyModel(
  context: ISupplyDataFunctions,
  itemIndex: number,
): Promise<SupplyData> {
  const node = context.getNode();
  const model: unknown = await context.getInputConnectionData('ai_languageModel', itemIndex);
  try {
    const settings = readGateSettings(context, itemIndex);
    const redis = await redisOf(context);
    followResumed(parentContext(context), () =>
      Promise.resolve((operation) => withRedis(redis, operation)),
    );
    const rateLimiter = rateLimiterFor(redis);
    const { rateLimits } = rateLimiter;
    const { id: workflowId = '', name = '' } = context.getWorkflow();
    const provider = providerOf(model);
    const tasks = await tasksOfCall(context);
    const items = itemsOf(context);
    const costs = new CallCosts({
      node,
      model: { provider, address: baseUrlOf(model) },
      prices: readPrices(context, itemIndex),
      budget: readBudget(context, itemIndex),
      tasks,
      withRedis: (operation) => withRedis(redis, operation),
      workflow: { id: workflowId, name },
      // An agent that is a tool has no items.
      tenant:
        items.length > 0 || tasks.tasks.length > 1 ? tenantOfAll(context, items) : settings.tenant,
    });
    const queueId = queueIdOf(context);
    const gate = new RateLimitCallback(
      {
        async begin(options) {
          const { rateLimit } = options;
          // When Redis is unavailable the call waits for it below.
          const setUp = async () => {
            await rateLimits.addToWorkflow(workflowId, rateLimit);
            if (queueId !== undefined) await rateLimits.addToQueue(queueId, rateLimit);
            if (!settings.limits) return;
            await rateLimits.apply(rateLimit, settings.limits, `${workflowId}:${node.id}`);
          };
          await setUp().catch(() => undefined);
          return await beginCall(rateLimiter, { ...options, queueId });
        },
        limitsOf: async (name) => (await rateLimits.state(name))?.limits,
      },
      {
        node,
        settings,
        rateLimitOf: (modelName) => settings.rateLimit ?? limitNameOf(model, modelName),
        executions: executionsOf(context),
        learn: `${workflowId}:${node.name}`,
        cancelled: context.getExecutionCancelSignal?.(),
        costs,
        traced: { provider, traceparent: traceOfRun(context, itemIndex) },
      },
      executionView(context),
    );
    const calls = callsOfTask(context, itemIndex, tasks, redis);
    attachToModel(model, node.name, gate, settings, calls, (callback) =>
      node.typeVersion > 2 ? refuseFixedPrompts(callback, context, itemIndex) : callback,
    );
    gateOwnRetries(model, gate);
    const closeFunction = async (): Promise<void> => {
      calls?.close();
      gate.close();
    };
    return { response: model, closeFunction };
  } catch (error) {
    const shown = nodeErrorOf(node, error, itemIndex);
    // Without this n8n shows only "Error in sub-node".
    shown.functionality = 'configuration-node';
    throw shown;
  }
}

/** Undefined in a test, a chat, an execution that a person retries, and for a call that serves several tasks. */
function callsOfTask(
  context: ISupplyDataFunctions,
  itemIndex: number,
  { tasks, isAlone }: CallTasks,
  redis: RedisSettings,
): TaskCalls | undefined {
  if (context.getMode() === 'retry') return undefined;
  const [token, ...others] = tasks;
  if (!token || others.length > 0) return undefined;
  const reuse: unknown = context.getNodeParameter('reuseAnswers', itemIndex, false);
  // An expression may give a text.
  const reusesResponses = reuse === true || reuse === 'true';
  const task = { token, isAlone, reusesResponses };
  return new TaskCalls(
    context,
    (operation) => withRedis(redis, operation),
    task,
    executionView(context),
  );
}

/** The items of the node that uses the model. */
function itemsOf(context: ISupplyDataFunctions): INodeExecutionData[] {
  try {
    return parentContext(context).getInputData();
  } catch {
    // n8n throws when the node has no input.
    return [];
  }
}

/** The queue of the task that this execution works on. Undefined without a task, in a test, and in a sub-workflow. */
function queueIdOf(context: ISupplyDataFunctions): string | undefined {
  if (isTest(context)) return undefined;
  try {
    const [delivery] = ownDeliveries(parentContext(context));
    return delivery === undefined ? undefined : liveTokenOf(delivery)?.queueId;
  } catch {
    return undefined;
  }
}

/** This execution, and the one that called it. */
function executionsOf(context: ISupplyDataFunctions): string[] {
  const parent = context.getExecutionContext?.()?.parentExecutionId;
  return [context.getExecutionId(), parent].flatMap((id) => (id ? [id] : []));
}

/** Where the models of n8n's nodes keep their key. */
const KEYS = ['apiKey', 'azureOpenAIApiKey', 'anthropicApiKey'];
/** What n8n writes there when a model authenticates in another way, or not at all (seen in n8n 2.40). */
const PLACEHOLDERS = ['databricks-oauth', 'lemonade-placeholder-key'];
/** Their limits belong to a resource, a region or a project, and their keys may change from run to run. */
const WITHOUT_KEY = ['azure.ai.openai', 'aws.bedrock', 'gcp.vertex_ai'];
/** Together they say where the requests of a model go. */
const URL_FIELDS = [
  'baseURL',
  'baseUrl',
  'apiUrl',
  'serverURL',
  'endpointHost',
  'azureOpenAIEndpoint',
  'azureOpenAIApiInstanceName',
  'region',
  'location',
  'projectId',
];

/**
 * The name of the rate limit that applies to a model when nobody chose one: the same for everything that uses the same
 * key and model. Contains 12 hex digits of a hash of the key, never the key itself.
 */
export function limitNameOf(model: unknown, modelName: string): string {
  const provider = providerOf(model);
  const key = WITHOUT_KEY.includes(provider) ? undefined : keyOf(model);
  return `${provider}:${modelName}:${sha256(key ?? urlOf(model)).slice(0, 12)}`;
}

function keyOf(model: unknown): string | undefined {
  const fields = fieldsOf(model);
  return firstOf(KEYS, (name) => {
    const key = fields[name];
    return typeof key === 'string' && key !== '' && !PLACEHOLDERS.includes(key) ? key : undefined;
  });
}

function urlOf(model: unknown): string {
  const own = fieldsOf(model);
  const given = fieldsOf(own.lc_kwargs);
  const sources = [own, fieldsOf(own.clientConfig), given, fieldsOf(given.authOptions)];
  const parts = URL_FIELDS.map((name) => firstOf(sources, ({ [name]: part }) => part || undefined));
  return parts.filter((part) => typeof part === 'string').join(' ');
}
