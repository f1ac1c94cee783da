import { currentTime } from '../../base/core/time';
import { adviceOf } from '../../base/domain/advice';
import type { TaskName } from '../../base/domain/task';
import { DOLLAR } from '../../base/domain/usage';
import { formatDollars } from '../../llm/costReports/format';
import type { Budget } from '../../llm/spending/budgets';
import { dayIn, endOf, monthOf } from '../../llm/spending/periods';
import type { ChargedSwarm } from '../../llm/spending/swarmLedger';
import type { NodeOutcome } from '../tasks/outcomes/reportOutcome';

/* Determines which budgets apply to an LLM request, and what happens to its task when a budget rejects it. */

/**
 * Form labels of the budgets, in the order they are checked. Longer periods come first: if both a monthly and a daily
 * budget are exhausted, the monthly budget determines when a retry can succeed.
 */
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

/** A node's budget settings. Limits are in billionths of a dollar. */
export interface BudgetSettings extends Readonly<Partial<Record<BudgetField, number | undefined>>> {
  /** Workflows that use the same name share their daily and monthly budgets. Defaults to the workflow ID. */
  readonly name?: string | undefined;
  readonly ifUsedUp: 'dead_letter' | 'next_day' | 'hold';
  /**
   * The name of the node that defines these settings, for error messages. Absent if that node makes the request itself.
   */
  readonly declaredBy?: string | undefined;
}

export interface Payer {
  readonly workflowId: string;
  /** The tenant, or an empty string if there is none. */
  readonly tenant: string;
  /** Undefined when the request does not belong to exactly one task. */
  readonly task: TaskName | undefined;
}

export interface AppliedBudget extends Budget, Pick<BudgetSettings, 'ifUsedUp'> {
  readonly label: string;
  /** Set for a tenant's budget. */
  readonly tenant?: string;
}

/** Formats a field label for an error message, adding the node's name if the field belongs to another node. */
export const labelIn = (label: string, node: string | undefined): string =>
  node === undefined ? label : `${label} of "${node}"`;

const nameOfTenant = (name: string, tenant: string): string => `${name}\n${tenant}`;

/** Returns the names of all budgets that a request counts towards, including budgets without a limit. */
export function budgetNames(settings: readonly BudgetSettings[], payer: Payer): string[] {
  const { workflowId, tenant } = payer;
  const names = [...new Set(settings.map(({ name }) => name ?? workflowId))];
  return names.flatMap((name) => (tenant === '' ? [name] : [name, nameOfTenant(name, tenant)]));
}

/** Returns the budgets to enforce for a request. If several nodes limit the same budget, the lowest limit applies. */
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

/** Returns the settings with the lowest Max Cost per Swarm, or undefined if that limit is not set anywhere. */
export function swarmSettings(settings: readonly BudgetSettings[]): BudgetSettings | undefined {
  const limited = settings.filter(({ perSwarm }) => perSwarm !== undefined);
  return limited.sort((a, b) => Number(a.perSwarm) - Number(b.perSwarm))[0];
}

/**
 * Returns the swarm's budget. Max Cost per Swarm can be set in the request's own settings, or inherited from the task's
 * parent. The lower value applies.
 */
export function swarmBudget(own: BudgetSettings | undefined, swarm: ChargedSwarm): AppliedBudget[] {
  const limit = Math.min(own?.perSwarm ?? Infinity, swarm.limit ?? Infinity);
  if (limit === Infinity) return [];
  const label = labelIn(
    BUDGET_LABELS.perSwarm,
    limit === own?.perSwarm ? own.declaredBy : undefined,
  );
  // This name cannot collide with a task budget (`task\n<queue ID>\n<key>`), because queue IDs are never empty.
  return [{ name: `task\n\n${swarm.swarm}`, limit, swarm, label, ifUsedUp: 'dead_letter' }];
}

function scopeOf(
  field: BudgetField,
  name: string,
  { tenant, task }: Payer,
): Omit<AppliedBudget, 'limit' | 'label' | 'ifUsedUp'> | undefined {
  switch (field) {
    case 'perTask':
      return task && { name: `task\n${task.queueId}\n${task.key}`, task };
    // Max Cost per Swarm is handled separately by `swarmBudget`, because finding the request's swarm needs a Redis
    // lookup.
    case 'perSwarm':
      return undefined;
    case 'perDay':
    case 'perMonth':
      return { name, isMonthly: field === 'perMonth' };
    case 'perTenant':
    case 'perTenantMonth':
      if (tenant === '') return undefined;
      return { name: nameOfTenant(name, tenant), tenant, isMonthly: field === 'perTenantMonth' };
  }
}

/** Thrown when a budget rejects an LLM request before it is sent. */
export class BudgetRefusal extends Error {
  override readonly name = 'BudgetRefusal';

  /**
   * @param description how to fix the problem
   * @param outcome the outcome to report for the request's tasks, or undefined if the request can simply be retried
   */
  constructor(
    message: string,
    readonly description: string,
    readonly outcome?: NodeOutcome,
  ) {
    super(message);
  }
}

/** How the message of `usedUp` begins. */
export const BUDGET_EXHAUSTED = 'The budget for this request is exhausted';

/** Tasks deferred until the next day resume at a random time within this many ms after midnight. */
const JITTER_MS = 10 * 60_000;

export interface Rejection {
  readonly spent: number;
  /** The amount that the request required, if known. */
  readonly cost?: number | undefined;
  readonly timeZone: string;
  /** The fencing token of the task's attempt. Undefined if the request has no task. */
  readonly fence: number | undefined;
  /** A sentence that tells the user what happened to the request. */
  readonly effect?: string | undefined;
}

/** Builds the error for an exhausted budget. */
export function usedUp(
  { label, limit, task, swarm, tenant = '', isMonthly, ifUsedUp }: AppliedBudget,
  { spent, cost, timeZone, fence, effect = 'The model was not called.' }: Rejection,
): BudgetRefusal {
  const dollars = (amount: number) => formatDollars(amount / DOLLAR);
  const next = cost === undefined ? '' : `, and the request may cost ${dollars(cost)}`;
  const message = `${BUDGET_EXHAUSTED}: ${label} is ${dollars(limit)}, ${dollars(spent)} has been spent${next}`;
  // Waiting is pointless for task and swarm budgets, which never reset, and for a request that alone exceeds the limit.
  const resets = !task && !swarm && (cost ?? 1) <= limit;
  const reset = `${isMonthly ? 'the next month begins' : '00:00'} (${timeZone})`;
  // One oversized request must not hold the other tasks, unless nothing is left for them either.
  const holds =
    ifUsedUp === 'hold' && fence !== undefined && (resets || (!task && !swarm && spent >= limit));
  const advice = adviceOf(fence !== undefined);
  const again = swarm && !swarm.root ? advice.afterSwarmBudget : advice.afterBudget;
  const orWait = resets ? `, or wait until ${reset}` : '';
  const description = holds
    ? `${effect} Raise ${label} and publish the workflow${orWait}. The task then runs again, unless it belongs to a conversation.`
    : `${effect} Raise ${label}${orWait}. ${again}`;
  if (!holds && !(resets && ifUsedUp === 'next_day')) {
    const outcome = { kind: 'dead_letter', reason: 'budget_exceeded', message } as const;
    return new BudgetRefusal(message, description, outcome);
  }
  const today = dayIn(timeZone);
  // Retry after midnight even for a monthly budget, in case the limit has been raised by then.
  const afterMs = endOf(today, timeZone) - currentTime() + Math.random() * JITTER_MS;
  const outcome = { kind: 'retry_later', afterMs, counts: false, isFree: true, message } as const;
  if (!holds) return new BudgetRefusal(message, description, outcome);
  const until = endOf(isMonthly ? monthOf(today) : today, timeZone);
  const budget = { label, limitUsd: limit / DOLLAR, tenant, until, timeZone, fence };
  return new BudgetRefusal(message, description, { ...outcome, spent: budget });
}

/**
 * Builds the error for a budget that is fully reserved by in-flight requests. The HTTP status and retry delay are in
 * the message, because n8n's agent nodes discard all other error properties.
 */
export function busy(hasTasks: boolean): BudgetRefusal {
  return new BudgetRefusal(
    'Requests in flight have reserved the remaining budget (HTTP 429, try again in 10 s)',
    `The model was not called. ${adviceOf(hasTasks).budgetReserved}`,
  );
}

/**
 * Builds the error for a budget that cannot be enforced as configured. The task fails without retries, which could not
 * help.
 */
export function misconfigured(message: string, remedy: string): BudgetRefusal {
  const error = { name: 'ValidationError', message: `${message}. ${remedy}` };
  return new BudgetRefusal(message, remedy, { kind: 'fail', error });
}
