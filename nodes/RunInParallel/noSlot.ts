import type { IExecuteFunctions } from 'n8n-workflow';

import { type NodeOutcome, reportOutcomeWithRetry } from '../../src/internal';
import { failExecution } from '../lib/executions/failExecution';
import { nodeError } from '../lib/forms/errors';
import { behaviourOf } from '../lib/forms/versions';
import type { ConcurrencyLimit } from '../lib/n8nInternals/instance/concurrency';
import type { WaitingCaller } from './callers';
import type { Waiter } from './waiter';

/* What happens to an execution that cannot keep its n8n slot while it waits for its children. */

/** The delay of a postponed task, in ms. It can be short, because the trigger then holds the task until there is a slot. */
const POSTPONED_MS = 3200;

export interface Shortage {
  readonly context: IExecuteFunctions;
  readonly caller: WaitingCaller;
  readonly limit: ConcurrencyLimit;
  readonly waiter: Waiter;
}

/** Postpones the execution's tasks without using an attempt. Returns the error for the node to throw. */
export function postpone(shortage: Shortage): Promise<Error> {
  const message = `The task is postponed until n8n has a slot in which it can wait for its subtasks. This uses no attempt, and needs no action. To let more tasks wait at the same time, ${moreSlots(shortage.limit)}.`;
  const delay = { afterMs: POSTPONED_MS, counts: false, isFree: true, needsSlot: true };
  return interrupt(shortage, message, { kind: 'retry_later', ...delay, message });
}

/**
 * Handles an execution that would take n8n's last slot. If this returns, the execution must be suspended instead.
 *
 * @throws NodeOperationError if the task was postponed, or the execution fails
 */
export async function refuseLastSlot(shortage: Shortage): Promise<void> {
  const { context, caller, waiter } = shortage;
  const node = context.getNode();
  const { failsWithoutFreeSlot, leavesShareOfSlots } = behaviourOf(node);
  if (!failsWithoutFreeSlot) {
    const message = `${caller.name} does not get the results of "${node.name}", because the execution is suspended instead. ${describeStarvation(shortage)}`;
    context.addExecutionHints?.({ message, type: 'warning', location: 'outputPane' });
    context.logger?.warn(`Agent Swarm: ${message}`, {
      workflowId: context.getWorkflow().id,
      executionId: context.getExecutionId(),
    });
    return;
  }
  const verdict = waiter.tasks.length > 0 ? await waiter.refuse() : undefined;
  if (verdict === 'wait') throw await postpone(shortage);
  const isTooDeep = verdict === 'ancestors';
  const message = isTooDeep ? describeDepth(shortage) : describeStarvation(shortage);
  if (!verdict || !leavesShareOfSlots) {
    throw nodeError(node, { message, description: 'No task was sent.' });
  }
  // A `ValidationError` is not retried. In a batch, the ancestors may be those of another task, so a retry may help.
  const name = isTooDeep && waiter.tasks.length === 1 ? 'ValidationError' : 'Error';
  const error = { name, message, node: node.name };
  throw await interrupt(shortage, message, { kind: 'fail', error });
}

/**
 * Reports the outcome of the execution's tasks, and fails the execution. Throwing is not enough: an AI Agent, or a node
 * whose On Error setting is to continue, would go on without the results and complete the task.
 */
async function interrupt(
  { context, waiter }: Shortage,
  message: string,
  outcome: NodeOutcome,
): Promise<Error> {
  waiter.interruption ??= (async () => {
    const final = { ...outcome, isFinal: true };
    // Ignore failures: a task may already have ended, or another execution may have taken it over.
    await Promise.allSettled(
      waiter.tasks.map((task) => reportOutcomeWithRetry(waiter.withRedis, task, final)),
    );
    return nodeError(context.getNode(), { message });
  })();
  return await failWith(context, waiter.interruption);
}

/** Fails the execution and its callers before their next node. Returns the error for the node to throw. */
export async function failWith(
  context: IExecuteFunctions,
  interruption: Promise<Error>,
): Promise<Error> {
  const error = await interruption;
  await failExecution(context, error);
  return error;
}

const moreSlots = ({ of, slots, setting }: ConcurrencyLimit): string =>
  `${of === 'worker' ? 'add a worker, or ' : ''}raise ${setting} (now ${slots})`;

const remedyOf = ({ remedy }: WaitingCaller): string => (remedy ? `, or ${remedy}` : '');

/**
 * Explains that no concurrency slot is left for the child tasks, and how to fix that. Both parts go in one string,
 * because a calling workflow shows only an error's message, not its description.
 */
export function describeStarvation({ caller, limit, waiter }: Shortage): string {
  const where = limit.of === 'worker' ? ' on any worker' : '';
  const more = moreSlots(limit).replace(/^./, (first) => first.toUpperCase());
  const enough =
    waiter.tasks.length > 0 ? '' : ' above the number of executions that wait at the same time';
  return `n8n's concurrency limit leaves no slot for the tasks${where}. ${caller.name} needs their results, so this execution would keep its own slot while it waits. ${more}${enough}${remedyOf(caller)}.`;
}

function describeDepth({ caller, limit }: Shortage): string {
  return `The swarm is nested too deeply for n8n's concurrency limit: its upper levels keep all other slots while they wait for this task, so no slot is left for its subtasks. Each level that waits in place needs one slot, and the last level needs one more. To run it, ${moreSlots(limit)}${remedyOf(caller)}.`;
}
