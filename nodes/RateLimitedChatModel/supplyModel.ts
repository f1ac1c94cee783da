import type { INodeExecutionData, ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import { readFlagField } from '../shared/parameters';
import { beginCall, rateLimiterFor, type RedisSettings, withRedis } from '../../src';
import { redisOf } from '../shared/credentials';
import { nodeErrorOf } from '../shared/errors';
import { liveTokenOf, ownDeliveries } from '../executions/deliveryFinder';
import { followResumed } from '../executions/executionEnd';
import { fatalErrorOf } from '../executions/failExecution';
import { checkSubNode } from '../internals/checks';
import { isTest } from '../internals/execution';
import { announcing, canIntercept, intercept } from '../internals/interceptModel';
import { type BlockingCallback, fieldsOf, type StartParams } from '../internals/langchain';
import { addCallback } from '../internals/modelCallbacks';
import { hasIdentity, limitNameOf, providerOf, usesResponsesApi } from '../internals/modelIdentity';
import { gateOwnRetries } from '../internals/modelRetries';
import { reportMissing } from '../internals/report';
import { parentContext } from '../internals/subNode';
import { type Estimating, readRequest } from '../metering/chatModels/estimate';
import { executionView } from '../metering/executionView';
import { refuseFixedPrompts } from './fixedPrompts';
import {
  costsOfModel,
  endAfterRefusal,
  type ModelUse,
  unenforceable,
} from '../metering/modelCosts';
import { RateLimitCallback, traceOfRun } from '../metering/chatModels/rateLimitCallback';
import { observeResponse } from '../metering/responseHeaders';
import { TaskCalls } from '../metering/chatModels/reuseAndStop';
import { readGateSettings } from '../metering/settings';
import { type CallTasks, tasksOfCall } from '../metering/tasksOfCall';
import { readTenants } from '../metering/tenant';

/** Makes the requests of a model pass the gate, once for each node. */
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
  addCallback(model, node, announcing(checked(calls?.around(limiting, modelOf) ?? limiting)));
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
  if (!isCompatible || !usesResponsesApi(model) || !(error instanceof Error)) return;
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
    checkSubNode(context);
    const settings = readGateSettings(context, itemIndex);
    const redis = await redisOf(context);
    followResumed(parentContext(context), () =>
      Promise.resolve((operation) => withRedis(redis, operation)),
    );
    const rateLimiter = rateLimiterFor(redis);
    const { rateLimits } = rateLimiter;
    const { id: workflowId = '' } = context.getWorkflow();
    const tasks = await tasksOfCall(context);
    const tenants = readTenants(context, itemIndex, itemsOf(context), tasks);
    const use: ModelUse = {
      ...{ context, itemIndex, model, settings, tasks, tenants },
      withRedis: (operation) => withRedis(redis, operation),
    };
    const costs = await costsOfModel(use);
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
        tenant: tenants.first,
        endExecution: (error) => endAfterRefusal(use, error),
        fatalError: () => fatalErrorOf(context),
        traced: { provider: providerOf(model), traceparent: traceOfRun(context, itemIndex) },
      },
      executionView(context),
    );
    const calls = callsOfTask(context, itemIndex, tasks, redis, model as object);
    attachToModel(model, node.name, gate, settings, calls, (callback) =>
      node.typeVersion > 2 ? refuseFixedPrompts(callback, context, itemIndex) : callback,
    );
    intercept(model, {
      onBypass() {
        reportMissing(context, 'model_callbacks');
        const [budget] = costs.budgets;
        if (budget) throw unenforceable(budget.label, 'model_callbacks');
      },
      shouldResend: (id, error) => gate.waitOut(id, error),
      observeResponse,
    });
    if (!gateOwnRetries(model, gate)) reportMissing(context, 'model_retries');
    if (!canIntercept(model)) reportMissing(context, 'model_methods');
    if (!hasIdentity(model)) reportMissing(context, 'model_identity');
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

/** Undefined in a test, a chat, and an execution that a person retries. */
function callsOfTask(
  context: ISupplyDataFunctions,
  itemIndex: number,
  { tasks, isAlone, batch }: CallTasks,
  redis: RedisSettings,
  model: object,
): TaskCalls | undefined {
  if (context.getMode() === 'retry') return undefined;
  const [token, ...others] = tasks;
  if (!token) return undefined;
  const reuse: unknown = context.getNodeParameter('reuseAnswers', itemIndex, false);
  const isOn = readFlagField(context, reuse, 'Reuse Answers');
  const reusesResponses = isOn && others.length === 0 && canIntercept(model);
  const task = { token, model, isAlone, batch, reusesResponses };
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
