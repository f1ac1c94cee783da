import type { ISupplyDataFunctions, NodeOperationError } from 'n8n-workflow';

import {
  BUDGET_LABELS,
  type BudgetField,
  type BudgetSettings,
  formatError,
  isTimeZone,
  misconfigured,
  reportRefusal,
  RequestCosts,
  UTC,
  ValidationError,
  type WithRedis,
} from '../../src';
import { failExecution } from '../executions/failExecution';
import { rootExecutionOf } from '../executions/swarm';
import type { InternalId } from '../internals/catalog';
import { baseUrlOf, hasIdentity, providerOf } from '../internals/modelIdentity';
import { describeMissing, REMEDY } from '../internals/report';
import { parentContext } from '../internals/subNode';
import { endWithError } from '../internals/workflowNodes';
import { nodeErrorOf } from '../shared/errors';
import { readBudgets } from './budgetFields';
import { type GateSettings, readPrices } from './settings';
import type { CallTasks } from './tasksOfCall';
import { requireTenantOption, type Tenants } from './tenant';

/** What the node knows about the requests that its model is about to make. */
export interface ModelUse {
  readonly context: ISupplyDataFunctions;
  readonly itemIndex: number;
  readonly model: unknown;
  readonly settings: GateSettings;
  readonly tasks: CallTasks;
  readonly tenants: Tenants;
  readonly withRedis: WithRedis;
}

/** @throws NodeOperationError for an invalid Budget or Prices, after ending the execution */
export async function costsOfModel(use: ModelUse): Promise<RequestCosts> {
  const { context, model, settings, tasks, tenants, withRedis } = use;
  const { budgets, ownPrices } = await readMoneyFields(use);
  const { id = '', name = '' } = context.getWorkflow();
  return new RequestCosts({
    model: { provider: providerOf(model), address: pricedAddressOf(use) },
    ownPrices,
    budgets,
    tasks: tasks.tasks,
    rootExecution:
      tasks.tasks.length === 0 ? await rootExecutionOf(parentContext(context)) : undefined,
    tenant: tenants.payer,
    workflow: { id, name },
    timeZone: timeZoneOf(context),
    unboundedOutput: settings.unboundedOutput,
    withRedis,
    check([applied]) {
      const ofTask = (['perTask', 'perSwarm'] as const).find((field) =>
        budgets.some((budget) => budget[field] !== undefined),
      );
      if (tasks.hiddenBy && ofTask) throw unenforceable(BUDGET_LABELS[ofTask], tasks.hiddenBy);
      // The provider is only a guess then, so a published price may be wrong.
      if (applied && !ownPrices && !hasIdentity(model)) {
        throw unenforceable(applied.label, 'model_identity');
      }
    },
  });
}

/** The OpenRouter node has OpenRouter's prices even if its requests go through a proxy. */
function pricedAddressOf({ context, model }: ModelUse): string | undefined {
  const connected = context.getParentNodes?.(context.getNode().name, {
    connectionType: 'ai_languageModel',
    depth: 1,
  });
  const isOpenRouter = connected?.some(({ type }) => type.endsWith('.lmChatOpenRouter'));
  return isOpenRouter ? 'https://openrouter.ai/api/v1' : baseUrlOf(model);
}

/** Nothing more is paid for or done after a budget has refused, whatever On Error and Retry On Fail say. */
export async function endAfterRefusal(
  { context, tasks }: Pick<ModelUse, 'context' | 'tasks'>,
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

async function readMoneyFields(use: ModelUse) {
  const { context, itemIndex, tenants, withRedis } = use;
  const { tasks } = use.tasks;
  const payer = `${tenants.payer}\n${tasks.length === 1 ? tasks[0]?.key : ''}`;
  try {
    const budgets = readBudgets(context, itemIndex, payer);
    checkPayers(use, budgets);
    return { budgets, ownPrices: readPrices(context, itemIndex) };
  } catch (error) {
    if (!(error instanceof ValidationError)) throw error;
    // The tasks of a batch are retried separately, which may solve the problem.
    if (tasks.length === 1) {
      await reportRefusal(withRedis, tasks, misconfigured(error.message, error.hint));
    }
    const shown = nodeErrorOf(context.getNode(), error, itemIndex);
    await endAfterRefusal(use, shown);
    throw shown;
  }
}

/** A limit per task or tenant needs to know whose request it is. It must not stop applying unnoticed. */
function checkPayers(use: ModelUse, budgets: readonly BudgetSettings[]): void {
  const { context, itemIndex, tasks, tenants } = use;
  const labelOfSet = (...fields: BudgetField[]) => {
    const set = fields.find((field) => budgets.some((budget) => budget[field] !== undefined));
    return set && BUDGET_LABELS[set];
  };
  const warn = (message: string) =>
    context.addExecutionHints?.({ message, type: 'warning', location: 'outputPane' });
  const ofTenant = labelOfSet('perTenant', 'perTenantMonth');
  if (ofTenant && tenants.payer === '' && !tenants.areSeveral) {
    requireTenantOption(context, itemIndex);
    warn(
      `${ofTenant} does not apply, because this request has no tenant. Send the task with a tenant, or set the option Tenant.`,
    );
  }
  // n8n does not say which item a request is for.
  const [label, payers] =
    ofTenant && tenants.areSeveral
      ? [ofTenant, 'tenants']
      : [tasks.tasks.length > 1 && labelOfSet('perTask'), 'tasks'];
  if (!label) return;
  const error = new ValidationError(
    label,
    `cannot be enforced, because the items belong to several ${payers}`,
    'Put Loop Over Items with a Batch Size of 1 before the agent or chain.',
  );
  if (context.getNode().typeVersion >= 3) throw error;
  warn(formatError(error));
}

/** Earlier node versions were released with days in UTC. */
function timeZoneOf(context: ISupplyDataFunctions): string {
  const timeZone = context.getNode().typeVersion >= 3 ? context.getTimezone?.() : undefined;
  return timeZone && isTimeZone(timeZone) ? timeZone : UTC;
}
