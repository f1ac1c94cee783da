import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import { BUDGET_LABELS, DOLLAR, readDollars } from '../../src';
import { executionKey } from '../internals/execution';
import { firstCallerOf } from '../internals/executionRecord';
import { nodesOfWorkflow } from '../internals/workflowNodes';
import { requireValue } from '../shared/dollars';
import { DeliveryFinder, deliveryOf } from './deliveryFinder';
import { planOf } from './meteringPlan';
import { nameOfCaller, nameOfExecution } from './origin';
import { isLimiter } from './unmetered/paidNodes';

/** By execution. Finding a caller reads n8n's database. */
const roots = new WeakMap<object, Promise<string>>();

/** Names the root of a swarm that no task has started: the execution, or the outermost caller of a sub-workflow. */
export function rootExecutionOf(context: IExecuteFunctions): Promise<string> {
  const key = executionKey(context) ?? context;
  const root = roots.get(key) ?? findRoot(context);
  roots.set(key, root);
  return root;
}

async function findRoot(context: IExecuteFunctions): Promise<string> {
  const caller = await firstCallerOf(context);
  return caller ? nameOfCaller(caller) : nameOfExecution(context).name;
}

/**
 * Max Cost per Swarm of a fan-out, in billionths of a dollar: the lowest of its option, the trigger and the workflow's model nodes.
 * A model that is used only after the fan-out could not pass its limit on to the children otherwise. An expression there is
 * left out, because it depends on the input of its own node.
 *
 * @throws ValidationError when the option is not an amount of money
 */
export function swarmLimitOf(context: IExecuteFunctions, index: number): number | undefined {
  const label = BUDGET_LABELS.perSwarm;
  const read = (options?: object) =>
    context.getNodeParameter('options.maxCostPerSwarm', index, '', options) as unknown;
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

/** For the task of this item. If it is unclear which task of a batch that is, the lowest. */
function limitOfTrigger(context: IExecuteFunctions, index: number): number {
  const { tasks = [] } = planOf(context) ?? {};
  const own = tasks.length > 1 ? deliveryOf(new DeliveryFinder(context).taskOf(index)) : undefined;
  const named = tasks.filter(({ delivery }) => delivery === own);
  return Math.min(
    ...(named.length > 0 ? named : tasks).map(({ budget }) => budget.perSwarm ?? Infinity),
  );
}
