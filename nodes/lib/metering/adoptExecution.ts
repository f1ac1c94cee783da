import type { IExecuteFunctions } from 'n8n-workflow';

import { BUDGET_EXHAUSTED, messageOf, withRedisOf } from '../../../src/internal';
import { tellCallerOfErrors } from '../executions/calleeErrors';
import { liveTokenOf } from '../executions/deliveryFinder';
import { followResumed } from '../executions/executionEnd';
import { failExecution, registerCaller } from '../executions/failExecution';
import type { MeteringPlan } from '../executions/meteringPlan';
import { mustStop, stoppedError } from '../executions/stopWatch';
import { saveTurnsOnce } from '../executions/turnsOnce';
import { watchPaidNodes } from '../executions/unmetered/watch';
import { readRedisSettings } from '../forms/credentials';
import { nodeError, nodeErrorOf } from '../forms/errors';
import { contextOfNode, type FailedCall } from '../n8nInternals/runningExecution/lifecycle';
import {
  endWithError,
  stopOnError,
  takeOwnNodes,
} from '../n8nInternals/runningExecution/workflowNodes';
import { ExecutionMeter } from './executionMeter';
import { startMetering } from './meterExecution';
import { digestOf, isSigned } from './planSignature';

interface Origin {
  readonly plan: MeteringPlan;
  /** The caller's meter. Undefined if the plan comes from the execution's saved record. */
  readonly inherited: ExecutionMeter | undefined;
}

/**
 * Lets a budget also end a caller that was suspended with its sub-workflow. The calling node itself fails, whatever its
 * On Error setting, so that the next attempt continues there.
 */
export function failWithCallee({ node, message }: FailedCall): void {
  if (message.startsWith(BUDGET_EXHAUSTED)) stopOnError(node);
}

/**
 * Meters a sub-workflow, or a resumed or manually retried execution, from its first node on.
 *
 * @throws NodeOperationError if it cannot be metered. The execution then fails regardless of On Error, as it does if
 *   it was stopped while it waited.
 */
export async function adoptExecution(context: IExecuteFunctions, origin: Origin): Promise<void> {
  const { plan, inherited } = origin;
  const node = context.getNode();
  // In a manual retry of the trigger itself, the trigger makes a new plan.
  if (node.type === plan.source?.type) return;
  takeOwnNodes(context);
  try {
    if (inherited ? inherited.digest !== digestOf(plan) : !isSigned(context, plan)) {
      throw nodeError(node, {
        message: 'The metering settings of this execution do not come from its task',
        description:
          'Give all n8n processes the same N8N_HMAC_SIGNATURE_SECRET, and remove any node that changes the flow context of Agent Swarm. Then run the task again.',
      });
    }
    const trigger = contextOfNode(context, { ...plan.source, name: plan.trigger, parameters: {} });
    const meter = inherited ?? (await reopenMeter(trigger, plan));
    registerCaller(context);
    tellCallerOfErrors(context);
    followResumed(context, () => Promise.resolve(withRedisOf(meter.redis)));
    startMetering(trigger, meter);
    const tasks = plan.tasks.flatMap(({ delivery }) => liveTokenOf(delivery) ?? []);
    saveTurnsOnce(context, withRedisOf(meter.redis), tasks);
    await watchPaidNodes(trigger, meter.redis);
  } catch (error) {
    const shown = nodeErrorOf(node, error);
    endWithError(context, node.name);
    await failExecution(context, shown);
    throw shown;
  }
  // A stop may have come during the wait. This node has already started, so the check between nodes would miss it.
  if (!inherited && (await mustStop(context))) {
    endWithError(context, node.name);
    throw stoppedError();
  }
}

async function reopenMeter(
  trigger: IExecuteFunctions,
  plan: MeteringPlan,
): Promise<ExecutionMeter> {
  const redis = await readRedisSettings(trigger).catch((error: unknown) => {
    const message = `The credential with which "${plan.trigger}" started this task cannot be read, so its LLM requests cannot be metered: ${messageOf(error)}`;
    const description = `Select a working credential in "${plan.trigger}", publish the workflow, and run the task again.`;
    throw Object.assign(new Error(message), { description });
  });
  return new ExecutionMeter(plan, redis);
}
