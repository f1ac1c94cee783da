import type { ISupplyDataFunctions } from 'n8n-workflow';

import type { LiveToken } from '../../src';
import { DeliveryFinder, liveTokenOf } from '../executions/deliveryFinder';
import { isTest } from '../internals/execution';
import { parentContext } from './langchain';

/** The tasks for which a model is called. */
export interface CallTasks {
  /** One, or all of the execution if it is not clear to which one the call belongs. None without a trigger. */
  readonly tasks: readonly LiveToken[];
  /** Whether the execution works on nothing else, so that it may be ended for the sake of this task. */
  readonly isAlone: boolean;
}

const NONE: CallTasks = { tasks: [], isAlone: false };

export async function tasksOfCall(context: ISupplyDataFunctions): Promise<CallTasks> {
  if (isTest(context)) return NONE;
  try {
    const caller = parentContext(context);
    const finder = new DeliveryFinder(caller);
    const begun = await finder.begun();
    const own = begun.length > 1 ? await ownOf(finder, caller.getInputData().length) : undefined;
    const tasks = (own === undefined ? begun : [own]).flatMap((one) => liveTokenOf(one) ?? []);
    return { tasks, isAlone: begun.length === 1 && tasks.length === 1 };
  } catch {
    // An item from outside may name a delivery that is none.
    return NONE;
  }
}

/** The only one of all items: nodes ask for their model with the first item, and use it for all (seen in n8n 2.40). */
async function ownOf(finder: DeliveryFinder, items: number): Promise<string | undefined> {
  try {
    const first = await finder.findIfAny(0, undefined);
    for (let index = 1; index < items; index += 1) {
      if ((await finder.findIfAny(index, undefined)) !== first) return undefined;
    }
    return first;
  } catch {
    return undefined;
  }
}
