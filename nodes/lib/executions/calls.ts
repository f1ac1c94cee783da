import type { IExecuteFunctions } from 'n8n-workflow';

import {
  executionName,
  memoize,
  numberOccurrence,
  perObject,
  type RedisClient,
  sha256,
} from '../../../src/internal';
import {
  type Caller,
  readCallers,
  callingWorkflow,
} from '../n8nInternals/otherExecutions/executionRecord';
import type { DeliveryFinder } from './deliveryFinder';
import { isTaskOrigin, nameOfCaller, nameOfExecution, callSiteOf, readOrigin } from './origin';

/* Tells the calls of a sub-workflow apart, in a way that a retry of the calling execution repeats. */

export const isSubWorkflow = (context: IExecuteFunctions): boolean =>
  context.getMode() === 'integrated';

/** The executions that lead to a node. */
interface Calls {
  /** The IDs of this execution and of its callers, nearest first. */
  readonly executions: readonly string[];
  /** The IDs of their workflows. */
  readonly workflows: readonly string[];
  readonly outermost: Caller | undefined;
}

export const readCalls = perObject(async (context: IExecuteFunctions): Promise<Calls> => {
  const executions: (string | undefined)[] = [context.getExecutionId()];
  const workflows = [context.getWorkflow().id];
  let outermost: Caller | undefined;
  if (isSubWorkflow(context)) {
    // The direct caller is known even if n8n has deleted its record.
    executions.push(context.getExecutionContext?.()?.parentExecutionId);
    workflows.push(callingWorkflow(context));
    for await (outermost of readCallers(context)) {
      executions.push(outermost.id);
      workflows.push(outermost.calledBy);
    }
  }
  const known = (ids: (string | undefined)[]) => [...new Set(ids)].filter((id) => id !== undefined);
  return { executions: known(executions), workflows: known(workflows), outermost };
});

/** Identifies the outermost execution among all n8n installations. */
export const outermostExecution = async (context: IExecuteFunctions): Promise<string> =>
  executionName(context.getInstanceId(), (await readCalls(context)).executions.at(-1) ?? '');

/** Returns how often this node has met `subject` before, in all calls of its sub-workflow by the outermost execution. */
export async function countEarlier(
  context: IExecuteFunctions,
  redis: RedisClient,
  subject: string,
  item: number,
): Promise<number> {
  return await numberOccurrence(redis, {
    execution: await outermostExecution(context),
    subject: `${context.getNode().id} ${subject}`,
    id: `${callSiteOf(context)} ${item}`,
  });
}

/**
 * Returns a function that names who sends or cancels for an item: its task, or else the outermost execution. A retry has
 * the same name.
 */
export function readSender(
  context: IExecuteFunctions,
  finder: DeliveryFinder,
): (index: number) => Promise<string> {
  const readItemOrigin = readOrigin(context, finder);
  const hash = memoize((name: string) => sha256(name).slice(0, 16));
  let execution: string | undefined;
  return async (index) => {
    const origin = await readItemOrigin(index);
    if (isTaskOrigin(origin)) return hash(origin.name);
    const { outermost } = await readCalls(context);
    execution ??= outermost ? nameOfCaller(outermost) : nameOfExecution(context).name;
    return hash(execution);
  };
}
