import type { INodeExecutionData, ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import { adviceOf, type RedisSettings, withRedisOf } from '../../src/internal';
import { liveTokenOf, ownDeliveries } from '../lib/executions/deliveryFinder';
import { followResumed } from '../lib/executions/executionEnd';
import { watchPaidNodes } from '../lib/executions/unmetered/watch';
import { readRedisSettings } from '../lib/forms/credentials';
import { nodeErrorOf } from '../lib/forms/errors';
import { readFlagField } from '../lib/forms/parameters';
import { budgetTimeZone } from '../lib/forms/timeZone';
import { behaviourOf } from '../lib/forms/versions';
import { readBudgets } from '../lib/metering/budgetFields';
import { takeOver } from '../lib/metering/chatModels/adapter';
import { meterModel } from '../lib/metering/chatModels/meterModel';
import { continueMetering } from '../lib/metering/continueMetering';
import { executionView } from '../lib/metering/executionView';
import { adaptNodeTypes, meterOf } from '../lib/metering/meterExecution';
import { modelOwnerOf } from '../lib/metering/modelOwner';
import { NodeMeter, traceOfRun } from '../lib/metering/nodeMeter';
import { readGateSettings, readPrices } from '../lib/metering/settings';
import { tasksOfCall } from '../lib/metering/tasksOfCall';
import { readTenants, requireTenantOption } from '../lib/metering/tenant';
import { checkSubNode } from '../lib/n8nInternals/checks';
import { isTest } from '../lib/n8nInternals/runningExecution/execution';
import { parentContext } from '../lib/n8nInternals/runningExecution/subNode';
import { refuseFixedPrompts } from './fixedPrompts';

/**
 * Returns the connected chat model with metering attached to its requests. n8n calls this function for every item and
 * every agent step.
 */
export async function supplyModel(
  context: ISupplyDataFunctions,
  itemIndex: number,
): Promise<SupplyData> {
  const node = context.getNode();
  // Do this before the model node runs. The response cache needs its responder, even if no trigger meters it.
  adaptNodeTypes(context);
  const model: unknown = await context.getInputConnectionData('ai_languageModel', itemIndex);
  try {
    checkSubNode(context);
    const redis = await readRedisSettings(context);
    const caller = parentContext(context);
    followResumed(caller, () => Promise.resolve(withRedisOf(redis)));
    await continueMetering(caller, () => Promise.resolve(redis));
    await watchPaidNodes(context, redis);
    takeOver(model);
    const connected = context.getParentNodes?.(node.name, {
      connectionType: 'ai_languageModel',
      depth: 1,
    });
    const close = meterModel(await openMeter(context, itemIndex, redis), model, {
      nodeTypes: (connected ?? []).map(({ type }) => type),
      around: (callback) =>
        behaviourOf(node).rejectsFixedExpressions
          ? refuseFixedPrompts(callback, context, itemIndex)
          : callback,
    });
    return { response: model, closeFunction: async () => close() };
  } catch (error) {
    const shown = nodeErrorOf(node, error, itemIndex);
    // Without this n8n shows only "Error in sub-node".
    shown.functionality = 'configuration-node';
    throw shown;
  }
}

/**
 * Creates the meter from this node's settings. If Agent Swarm Trigger meters the execution, the trigger's budgets,
 * prices and limits apply as well.
 */
async function openMeter(
  context: ISupplyDataFunctions,
  itemIndex: number,
  redis: RedisSettings,
): Promise<NodeMeter> {
  const settings = readGateSettings(context, itemIndex);
  const tasks = await tasksOfCall(context);
  const ofTrigger = meterOf(context);
  const { hasGroupedForm, rejectsUnclearPayer, passesRefusalOn, assumesPrices, allowsErrorOutput } =
    behaviourOf(context.getNode());
  const reuse: unknown = hasGroupedForm
    ? context.getNodeParameter('options.reuseAnswers', itemIndex, true)
    : context.getNodeParameter('reuseAnswers', itemIndex, false);
  return await NodeMeter.open({
    ...{ context, itemIndex, redis, settings, tasks, passesRefusalOn, allowsErrorOutput },
    assumesPrices: assumesPrices || ofTrigger?.plan.assumesPrices,
    owner: modelOwnerOf(context, settings.maxMs),
    limitsOf: ofTrigger?.limitsOf,
    tenants: readTenants(context, itemIndex, itemsOf(context), tasks),
    queueId: ofTrigger?.queueId ?? queueIdOf(context),
    reusesResponses: tasks.tasks.length > 0 && readFlagField(context, reuse, 'Reuse Responses'),
    traceparent: traceOfRun(context, itemIndex),
    hints: ofTrigger?.hints,
    view: executionView(context),
    timeZone: ofTrigger?.plan.timeZone ?? budgetTimeZone(context),
    isStrict: rejectsUnclearPayer || ofTrigger !== undefined,
    readBudgets: (payer) => [
      ...readBudgets(context, itemIndex, payer),
      ...(ofTrigger?.budgetsOf(tasks.tasks) ?? []),
    ],
    readPrices() {
      const own = readPrices(context, itemIndex);
      return (model) => own ?? ofTrigger?.pricesOf(model);
    },
    explainMissingTenant() {
      requireTenantOption(context, itemIndex);
      return adviceOf(tasks.tasks.length > 0).noTenant;
    },
  });
}

/** Returns the input items of the node that uses the model. */
function itemsOf(context: ISupplyDataFunctions): INodeExecutionData[] {
  try {
    return parentContext(context).getInputData();
  } catch {
    // n8n throws when the node has no input.
    return [];
  }
}

/**
 * Returns the queue ID of this execution's task, or undefined if there is no task. Test runs and sub-workflows always
 * get undefined.
 */
function queueIdOf(context: ISupplyDataFunctions): string | undefined {
  if (isTest(context)) return undefined;
  try {
    const [delivery] = ownDeliveries(parentContext(context));
    return delivery === undefined ? undefined : liveTokenOf(delivery)?.queueId;
  } catch {
    return undefined;
  }
}
