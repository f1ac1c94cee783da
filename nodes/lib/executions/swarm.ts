import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import { BUDGET_LABELS, DOLLAR, getOrInsert, readDollars } from '../../../src/internal';
import { requireValue } from '../forms/dollars';
import { readFirstCaller } from '../n8nInternals/otherExecutions/executionRecord';
import { executionKey } from '../n8nInternals/runningExecution/execution';
import { nodesOfWorkflow } from '../n8nInternals/runningExecution/workflowNodes';
import { DeliveryFinder, deliveryOf } from './deliveryFinder';
import { planOf } from './meteringPlan';
import { nameOfCaller, nameOfExecution } from './origin';
import { isLimiter } from './unmetered/paidNodes';

/**
 * Caches the result of `findRootExecution` per execution, because looking up a sub-workflow's caller needs a query to
 * n8n's database.
 */
const roots = new WeakMap<object, Promise<string>>();

/**
 * Returns the unique name of the top-level execution: this execution or, in a sub-workflow, its outermost caller. The
 * name identifies the root of a fan-out that has no parent task.
 */
export function findRootExecution(context: IExecuteFunctions): Promise<string> {
  return getOrInsert(roots, executionKey(context) ?? context, () => findRoot(context));
}

async function findRoot(context: IExecuteFunctions): Promise<string> {
  const caller = await readFirstCaller(context);
  return caller ? nameOfCaller(caller) : nameOfExecution(context).name;
}

/**
 * Returns the spending limit for a whole fan-out (Max Cost per Swarm), in billionths of a dollar. The lowest value set
 * on this node, the trigger or any Rate-Limited Chat Model node wins.
 *
 * The model nodes' settings are read directly, because those nodes may not run until after the child tasks are sent. A
 * model node's limit is skipped if it is an expression, which would need that node's input.
 *
 * @throws ValidationError if the option is not an amount of money
 */
export function swarmLimitOf(context: IExecuteFunctions, index: number): number | undefined {
  const label = BUDGET_LABELS.perSwarm;
  // n8n removes the parameters that a node's form lacks, so a node has at most one of the two.
  const path =
    'maxCostPerSwarm' in context.getNode().parameters
      ? 'maxCostPerSwarm'
      : 'options.maxCostPerSwarm';
  const read = (options?: object) => context.getNodeParameter(path, index, '', options) as unknown;
  const own = readDollars(requireValue(read({ rawExpressions: true }), read(), label), label);
  const ofModels = nodesOfWorkflow(context)
    .filter(isLimiter)
    .map(({ parameters }) => (parameters.budget as IDataObject | undefined)?.maxCostPerSwarm)
    .filter((limit) => typeof limit !== 'string' || !limit.startsWith('='))
    .flatMap((limit) => readDollars(limit, label) ?? []);
  const dollars = Math.min(own ?? Infinity, ...ofModels);
  const limit = Math.min(Math.round(dollars * DOLLAR), limitOfTrigger(context, index));
  return limit === Infinity ? undefined : limit;
}

/**
 * Returns the trigger's Max Cost per Swarm for this item's task, or the lowest limit in the batch if the item cannot be
 * traced to one task.
 */
function limitOfTrigger(context: IExecuteFunctions, index: number): number {
  const { tasks = [] } = planOf(context) ?? {};
  const own = tasks.length > 1 ? deliveryOf(new DeliveryFinder(context).taskOf(index)) : undefined;
  const named = tasks.filter(({ delivery }) => delivery === own);
  return Math.min(
    ...(named.length > 0 ? named : tasks).map(({ budget }) => budget.perSwarm ?? Infinity),
  );
}
