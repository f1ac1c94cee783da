import type { IExecuteFunctions, ISupplyDataFunctions } from 'n8n-workflow';

import { textIn } from '../../../src/internal';
import type { LiveToken } from '../../../src/internal';
import {
  DeliveryFinder,
  isStartedByTask,
  liveTokenOf,
  startNode,
} from '../executions/deliveryFinder';
import type { InternalId } from '../n8nInternals/access/catalog';
import { isMissing, reportMissing } from '../n8nInternals/access/report';
import { canLookUpExecutions } from '../n8nInternals/checks';
import { isTest } from '../n8nInternals/runningExecution/execution';
import { parentContext } from '../n8nInternals/runningExecution/subNode';

/** The context of the node that sends the requests: a sub-node that supplies a model, a main node, or a tool. */
export type MeteredContext = ISupplyDataFunctions | IExecuteFunctions;

/** The tasks on whose behalf an LLM request is made. */
export interface CallTasks {
  /**
   * The request's task, or all tasks of the batch if the request cannot be traced to one. Empty without an Agent Swarm
   * Trigger.
   */
  readonly tasks: readonly LiveToken[];
  /** Whether the execution has exactly one task, in which case stopping the task ends the execution. */
  readonly isAlone: boolean;
  /** All tasks of the execution, if it has several. */
  readonly batch?: readonly LiveToken[] | undefined;
  /** The tenant, if all tasks have the same one. Also set in a test run, where `tasks` is empty. */
  readonly tenant?: string | undefined;
  /** Whether these tasks belong to several tenants. */
  readonly hasSeveralTenants?: boolean;
  /** Set if the task could not be found because this n8n version lacks an internal API. Identifies that API. */
  readonly hiddenBy?: InternalId;
}

const NONE: CallTasks = { tasks: [], isAlone: false, batch: undefined };

/** @param itemIndex the item that the request is for, where that is known */
export async function tasksOfCall(context: MeteredContext, itemIndex?: number): Promise<CallTasks> {
  const caller = parentContext(context);
  const found = await findTasks(caller, itemIndex);
  if (isTest(context)) return { ...found, ...NONE };
  const hiddenBy = found.tasks.length === 0 ? whyHidden(caller) : undefined;
  if (hiddenBy === undefined) return found;
  reportMissing(context, hiddenBy);
  return { ...NONE, hiddenBy };
}

/**
 * Explains why no task was found in an execution that should have one: returns the ID of the internal API that this n8n
 * version lacks. Returns undefined if the execution is not expected to have a task.
 */
function whyHidden(caller: IExecuteFunctions): InternalId | undefined {
  if (startNode(caller).name === undefined && isMissing('execution_record'))
    return 'execution_record';
  if (!isStartedByTask(caller)) return undefined;
  if (!caller.getExecutionContext?.()?.parentExecutionId) return 'trigger_items';
  // A sub-workflow finds its task by looking up the calling execution. The lookup can fail simply because that
  // execution has been deleted. So blame the n8n version only if it cannot look up executions at all.
  return canLookUpExecutions(caller) ? undefined : 'execution_lookup';
}

async function findTasks(
  caller: IExecuteFunctions,
  itemIndex: number | undefined,
): Promise<CallTasks> {
  try {
    const finder = new DeliveryFinder(caller);
    const items = await finder.triggerItems();
    const begun = [...items.keys()];
    const indexes = () => (itemIndex === undefined ? caller.getInputData().keys() : [itemIndex]);
    const own = begun.length > 1 ? await findOwn(finder, indexes()) : undefined;
    const deliveries = own === undefined ? begun : [own];
    const tasks = deliveries.flatMap((one) => liveTokenOf(one) ?? []);
    const [tenant, ...others] = new Set(
      deliveries.map((one) => textIn(items.get(one)?.json.tenant)),
    );
    return {
      tasks,
      isAlone: begun.length === 1 && tasks.length === 1,
      batch: begun.length > 1 ? begun.flatMap((one) => liveTokenOf(one) ?? []) : undefined,
      ...(others.length === 0 ? { tenant } : { hasSeveralTenants: true }),
    };
  } catch {
    // Treat the request as having no task, for example if an item from an external source has an invalid delivery
    // token.
    return NONE;
  }
}

/**
 * Returns the delivery token that all given items share, or undefined if they belong to different tasks. Checking only
 * the first item is not enough, because n8n nodes use one model instance for all of their items (observed in n8n 2.40).
 */
async function findOwn(
  finder: DeliveryFinder,
  indexes: Iterable<number>,
): Promise<string | undefined> {
  const [firstIndex = 0, ...others] = indexes;
  try {
    const first = await finder.findIfAny(firstIndex, undefined);
    for (const index of others) {
      if ((await finder.findIfAny(index, undefined)) !== first) return undefined;
    }
    return first;
  } catch {
    return undefined;
  }
}
