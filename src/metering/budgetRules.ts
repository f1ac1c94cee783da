import { currentTime } from '../core/time';
import type { Budget } from '../costs/budgets';
import { formatDollars } from '../costs/format';
import { dayIn, endOf } from '../costs/periods';
import type { Swarm } from '../costs/swarms';
import type { TaskName } from '../domain/task';
import { DOLLAR } from '../domain/usage';
import type { NodeOutcome } from '../tasks/reportOutcome';

/* Which budgets apply to an LLM request, and what follows when one of them refuses it. */

/** In the order in which they are checked: a limit that lasts longer comes first, because it decides when to retry. */
export const BUDGET_LABELS = {
  perTask: 'Max Cost per Task',
  perSwarm: 'Max Cost per Swarm',
  perMonth: 'Max Cost per Month',
  perTenantMonth: 'Max Cost per Tenant per Month',
  perDay: 'Max Cost per Day',
  perTenant: 'Max Cost per Tenant per Day',
} as const;

export type BudgetField = keyof typeof BUDGET_LABELS;

export const BUDGET_FIELDS = Object.keys(BUDGET_LABELS) as BudgetField[];

/** Limits in billionths of a dollar. */
export interface BudgetSettings extends Readonly<Partial<Record<BudgetField, number | undefined>>> {
  /** Shares the daily and monthly limits across workflows. By default the workflow's ID. */
  readonly name?: string | undefined;
  readonly ifUsedUp: 'dead_letter' | 'next_day';
  /** For error messages: the node that has these settings, unless it is the one that makes the request. */
  readonly declaredBy?: string | undefined;
}

export interface Payer {
  readonly workflowId: string;
  /** Empty for none. */
  readonly tenant: string;
  /** Undefined when the request does not belong to exactly one task. */
  readonly task: TaskName | undefined;
}

export interface AppliedBudget extends Budget, Pick<BudgetSettings, 'ifUsedUp'> {
  readonly label: string;
}

/** The label of a field in an error message, with its node if that is another one. */
export const labelIn = (label: string, node: string | undefined): string =>
  node === undefined ? label : `${label} of "${node}"`;

const nameOfTenant = (name: string, tenant: string): string => `${name}\n${tenant}`;

/** The names that a request counts toward, whether or not they have a limit. */
export function budgetNames(settings: readonly BudgetSettings[], payer: Payer): string[] {
  const { workflowId, tenant } = payer;
  const names = [...new Set(settings.map(({ name }) => name ?? workflowId))];
  return names.flatMap((name) => (tenant === '' ? [name] : [name, nameOfTenant(name, tenant)]));
}

/** If several settings limit the same budget, the lowest limit applies. */
export function appliedBudgets(settings: readonly BudgetSettings[], payer: Payer): AppliedBudget[] {
  return BUDGET_FIELDS.flatMap((field) => {
    const byName = new Map<string, AppliedBudget>();
    for (const { [field]: limit, name = payer.workflowId, ifUsedUp, declaredBy } of settings) {
      const scope = scopeOf(field, name, payer);
      if (!scope || limit === undefined) continue;
      if (limit >= (byName.get(scope.name)?.limit ?? Infinity)) continue;
      byName.set(scope.name, {
        ...scope,
        limit,
        ifUsedUp,
        label: labelIn(BUDGET_LABELS[field], declaredBy),
      });
    }
    return [...byName.values()];
  });
}

/** The settings with the lowest Max Cost per Swarm, if any has one. */
export function swarmSettings(settings: readonly BudgetSettings[]): BudgetSettings | undefined {
  const limited = settings.filter(({ perSwarm }) => perSwarm !== undefined);
  return limited.sort((a, b) => Number(a.perSwarm) - Number(b.perSwarm))[0];
}

/** The request's own Max Cost per Swarm applies, or the one that it inherits if that is lower. */
export function swarmBudget(own: BudgetSettings | undefined, swarm: Swarm): AppliedBudget[] {
  const limit = Math.min(own?.perSwarm ?? Infinity, swarm.limit ?? Infinity);
  if (limit === Infinity) return [];
  const label = labelIn(
    BUDGET_LABELS.perSwarm,
    limit === own?.perSwarm ? own.declaredBy : undefined,
  );
  // No queue has an empty ID, so this is not the name of a task's budget.
  return [{ name: `task\n\n${swarm.swarm}`, limit, swarm, label, ifUsedUp: 'dead_letter' }];
}

function scopeOf(
  field: BudgetField,
  name: string,
  { tenant, task }: Payer,
): Omit<Budget, 'limit'> | undefined {
  switch (field) {
    case 'perTask':
      return task && { name: `task\n${task.queueId}\n${task.key}`, task };
    // Its swarm is known only to Redis: see `swarmBudget`.
    case 'perSwarm':
      return undefined;
    case 'perDay':
    case 'perMonth':
      return { name, isMonthly: field === 'perMonth' };
    case 'perTenant':
    case 'perTenantMonth':
      if (tenant === '') return undefined;
      return { name: nameOfTenant(name, tenant), isMonthly: field === 'perTenantMonth' };
  }
}

/** A request that a budget did not allow. It was not sent. */
export class BudgetRefusal extends Error {
  override readonly name = 'BudgetRefusal';

  /**
   * @param description the remedy
   * @param outcome what becomes of the request's tasks. Undefined if the request may simply be tried again
   */
  constructor(
    message: string,
    readonly description: string,
    readonly outcome?: NodeOutcome,
  ) {
    super(message);
  }
}

/** Tasks that wait for the next day come back within this time after midnight, ms. */
const JITTER_MS = 10 * 60_000;

/**
 * @param cost the least that the budget must have left for the request
 * @param effect what became of the request
 */
export function usedUp(
  { label, limit, task, swarm, isMonthly, ifUsedUp }: AppliedBudget,
  spent: number,
  cost: number | undefined,
  timeZone: string,
  effect = 'The model was not called.',
): BudgetRefusal {
  const dollars = (amount: number) => formatDollars(amount / DOLLAR);
  const next = cost === undefined ? '' : `, and the request may cost ${dollars(cost)}`;
  const message = `The budget for this request is exhausted: ${label} is ${dollars(limit)}, ${dollars(spent)} has been spent${next}`;
  // Waiting helps neither the budget of a task or swarm, nor a request that exceeds the limit of a whole period.
  const resets = !task && !swarm && (cost ?? 1) <= limit;
  const reset = `${isMonthly ? 'the next month begins' : '00:00'} (${timeZone})`;
  const again =
    swarm && !swarm.root
      ? 'start the swarm again, or replay the task that started it'
      : 'replay the task if it was dead-lettered';
  const description = `${effect} Raise ${label}${resets ? `, or wait until ${reset}` : ''}. Then ${again}.`;
  if (!resets || ifUsedUp === 'dead_letter') {
    const outcome = { kind: 'dead_letter', reason: 'budget_exceeded', message } as const;
    return new BudgetRefusal(message, description, outcome);
  }
  // Also for a monthly budget, so that the task notices a raised limit.
  const afterMs = endOf(dayIn(timeZone), timeZone) - currentTime() + Math.random() * JITTER_MS;
  const outcome = { kind: 'retry_later', afterMs, counts: false, isFree: true, message } as const;
  return new BudgetRefusal(message, description, outcome);
}

/** The status and the delay are in the message, because nothing else survives the way through an agent. */
export function busy(): BudgetRefusal {
  return new BudgetRefusal(
    'Requests in flight have reserved the remaining budget (HTTP 429, try again in 10 s)',
    "The model was not called. Lower the model's Maximum Number of Tokens, run fewer tasks in parallel, or raise the limit.",
  );
}

/** A budget that cannot be enforced as it is configured. Its task fails once, because a retry would change nothing. */
export function misconfigured(message: string, remedy: string): BudgetRefusal {
  const error = { name: 'ValidationError', message: `${message}. ${remedy}` };
  return new BudgetRefusal(message, remedy, { kind: 'fail', error });
}
