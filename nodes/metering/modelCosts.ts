import type { IExecuteFunctions, ISupplyDataFunctions, NodeOperationError } from 'n8n-workflow';

import {
  BUDGET_LABELS,
  type BudgetField,
  type BudgetSettings,
  formatError,
  type MeterOptions,
  misconfigured,
  type OwnPrices,
  reportRefusal,
  RequestCosts,
  ValidationError,
  type WithRedis,
} from '../../src';
import { failExecution } from '../executions/failExecution';
import { rootExecutionOf } from '../executions/swarm';
import type { InternalId } from '../internals/catalog';
import { describeMissing, REMEDY } from '../internals/report';
import { parentContext } from '../internals/subNode';
import { endWithError } from '../internals/workflowNodes';
import { nodeErrorOf } from '../shared/errors';
import { hintOnce } from '../shared/hints';
import type { GateSettings } from './settings';
import type { CallTasks } from './tasksOfCall';
import type { Tenants } from './tenant';

/** Who pays for the requests of a node, and where the limits and prices come from. */
export interface MoneySource {
  readonly context: ISupplyDataFunctions | IExecuteFunctions;
  readonly itemIndex: number;
  readonly settings: Pick<GateSettings, 'unboundedOutput'>;
  readonly tasks: CallTasks;
  readonly tenants: Tenants;
  /** In which days and months begin. */
  readonly timeZone: string;
  /** Whether a budget whose payer is unclear refuses the requests. Otherwise it only warns. */
  readonly isStrict: boolean;
  /** The node that has the field Prices, unless it is the one that makes the requests. */
  readonly pricesIn?: string | undefined;
  /** @param payer identifies the tasks and the tenant. @throws ValidationError naming the field */
  readBudgets(payer: string): readonly BudgetSettings[];
  /** @returns the user's prices of a model. @throws ValidationError naming the field */
  readPrices(): (model: string) => OwnPrices | undefined;
  /** Called when a limit per tenant finds none. @returns the remedy. @throws ValidationError */
  explainMissingTenant(): string;
}

/** The provider and the base URL that decide the price of a request. */
interface PricedEndpoint {
  readonly provider: string;
  readonly address: string | undefined;
  readonly isIdentified: boolean;
}

export interface Money {
  /** The label of a limit that is set, if any is. */
  readonly limit: string | undefined;
  costsAt(endpoint: PricedEndpoint): MeterOptions['costs'];
  costsOf(endpoint: PricedEndpoint, model: string): RequestCosts;
}

/** @throws NodeOperationError for an invalid Budget or Prices, after ending the execution */
export async function readMoney(source: MoneySource, withRedis: WithRedis): Promise<Money> {
  const { context, settings, tasks, tenants, timeZone, pricesIn } = source;
  const { budgets, pricesOf } = await readMoneyFields(source, withRedis);
  const { id = '', name = '' } = context.getWorkflow();
  const rootExecution =
    tasks.tasks.length === 0 ? await rootExecutionOf(parentContext(context)) : undefined;
  const costsOf: Money['costsOf'] = ({ provider, address, isIdentified }, model) => {
    const ownPrices = pricesOf(model);
    return new RequestCosts({
      ...{ ownPrices, pricesIn, budgets, rootExecution, timeZone, withRedis },
      model: { provider, address },
      tasks: tasks.tasks,
      tenant: tenants.payer,
      workflow: { id, name },
      unboundedOutput: settings.unboundedOutput,
      check([applied]) {
        const ofTask = labelOfSet(budgets, 'perTask', 'perSwarm');
        if (tasks.hiddenBy && ofTask) throw unenforceable(ofTask, tasks.hiddenBy);
        if (applied && !ownPrices && !isIdentified) {
          throw unenforceable(applied.label, 'model_identity');
        }
      },
    });
  };
  const [applied] = costsOf({ provider: '', address: undefined, isIdentified: true }, '').budgets;
  return {
    limit: applied?.label ?? labelOfSet(budgets, 'perSwarm'),
    costsOf,
    costsAt: (endpoint) => ({
      reserve: (request, wait) => costsOf(endpoint, request.model).reserve(request, wait),
    }),
  };
}

/** Nothing more is paid for or done after a budget has refused, whatever On Error and Retry On Fail say. */
export async function endAfterRefusal(
  { context, tasks }: Pick<MoneySource, 'context' | 'tasks'>,
  error: NodeOperationError,
): Promise<void> {
  const caller = parentContext(context);
  // Without a task, the nodes may be shared with other executions and must not be changed.
  if (tasks.tasks.length > 0) endWithError(context, caller.getNode().name);
  await failExecution(caller, error);
}

export function unenforceable(label: string, missing: InternalId): ValidationError {
  return new ValidationError(
    label,
    `cannot be enforced, so the request was not sent. ${describeMissing(missing).replace(/\.$/, '')}`,
    `${REMEDY} To send requests without this limit, clear ${label}.`,
  );
}

async function readMoneyFields(source: MoneySource, withRedis: WithRedis) {
  const { context, itemIndex, tenants } = source;
  const { tasks } = source.tasks;
  try {
    const budgets = source.readBudgets(
      `${tenants.payer}\n${tasks.length === 1 ? tasks[0]?.key : ''}`,
    );
    checkPayers(source, budgets);
    return { budgets, pricesOf: source.readPrices() };
  } catch (error) {
    if (!(error instanceof ValidationError)) throw error;
    // The tasks of a batch are retried separately, which may solve the problem.
    if (tasks.length === 1) {
      await reportRefusal(withRedis, tasks, misconfigured(error.message, error.hint));
    }
    const shown = nodeErrorOf(context.getNode(), error, itemIndex);
    await endAfterRefusal(source, shown);
    throw shown;
  }
}

function labelOfSet(
  budgets: readonly BudgetSettings[],
  ...fields: BudgetField[]
): string | undefined {
  const set = fields.find((field) => budgets.some((budget) => budget[field] !== undefined));
  return set && BUDGET_LABELS[set];
}

/** A limit per task or tenant needs to know whose request it is. It must not stop applying unnoticed. */
function checkPayers(source: MoneySource, budgets: readonly BudgetSettings[]): void {
  const { context, tasks, tenants } = source;
  const ofTenant = labelOfSet(budgets, 'perTenant', 'perTenantMonth');
  if (ofTenant && tenants.payer === '' && !tenants.areSeveral) {
    const remedy = source.explainMissingTenant();
    const message = `${ofTenant} does not apply, because this request has no tenant. ${remedy}`;
    hintOnce(context, message, 'warning');
  }
  // n8n does not say which item a request is for.
  const [label, payers] =
    ofTenant && tenants.areSeveral
      ? [ofTenant, 'tenants']
      : [tasks.tasks.length > 1 && labelOfSet(budgets, 'perTask'), 'tasks'];
  if (!label) return;
  const error = new ValidationError(
    label,
    `cannot be enforced, because the items belong to several ${payers}`,
    'Put Loop Over Items with a Batch Size of 1 before the agent or chain.',
  );
  if (source.isStrict) throw error;
  hintOnce(context, formatError(error), 'warning');
}
