import type { IExecuteFunctions, ISupplyDataFunctions } from 'n8n-workflow';

import { textIn } from '../../src';
import type { LiveToken } from '../../src';
import {
  DeliveryFinder,
  isStartedByTask,
  liveTokenOf,
  startNode,
} from '../executions/deliveryFinder';
import type { InternalId } from '../internals/catalog';
import { canLookUpExecutions } from '../internals/checks';
import { isTest } from '../internals/execution';
import { isMissing, reportMissing } from '../internals/report';
import { parentContext } from '../internals/subNode';

/** The tasks for which a model is called. */
export interface CallTasks {
  /** One, or all of the execution if it is not clear to which one the call belongs. None without a trigger. */
  readonly tasks: readonly LiveToken[];
  /** Whether the execution works on nothing else, so that it may be ended for the sake of this task. */
  readonly isAlone: boolean;
  /** All tasks of the execution, if it has several. */
  readonly batch?: readonly LiveToken[] | undefined;
  /** The tenant of these tasks, if they all have the same. A test has a tenant, too. */
  readonly tenant?: string | undefined;
  /** Whether these tasks belong to several tenants. */
  readonly hasSeveralTenants?: boolean;
  /** Set when the execution works on a task that cannot be found, because this internal is missing. */
  readonly hiddenBy?: InternalId;
}

const NONE: CallTasks = { tasks: [], isAlone: false, batch: undefined };

/** @param itemIndex the item that the request is for, where that is known */
export async function tasksOfCall(
  context: ISupplyDataFunctions | IExecuteFunctions,
  itemIndex?: number,
): Promise<CallTasks> {
  const caller = parentContext(context);
  const found = await findTasks(caller, itemIndex);
  if (isTest(context)) return { ...found, ...NONE };
  const hiddenBy = found.tasks.length === 0 ? whyHidden(caller) : undefined;
  if (hiddenBy === undefined) return found;
  reportMissing(context, hiddenBy);
  return { ...NONE, hiddenBy };
}

/** An execution of Agent Swarm Trigger always has a task. Undefined when having none is normal. */
function whyHidden(caller: IExecuteFunctions): InternalId | undefined {
  if (startNode(caller).name === undefined && isMissing('execution_record'))
    return 'execution_record';
  if (!isStartedByTask(caller)) return undefined;
  if (!caller.getExecutionContext?.()?.parentExecutionId) return 'trigger_items';
  // A sub-workflow may have outlived its caller, whose record is then gone.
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
    const own = begun.length > 1 ? await ownOf(finder, indexes()) : undefined;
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
    // An item from outside may name a delivery that is none.
    return NONE;
  }
}

/** The only one of all items: nodes ask for their model with the first item, and use it for all (seen in n8n 2.40). */
async function ownOf(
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
