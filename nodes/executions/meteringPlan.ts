import type { BudgetSettings, OwnPrices } from '../../src';
import { flowContextOf } from '../internals/executionRecord';

/**
 * How the LLM requests of an execution are metered, as Agent Swarm Trigger has read it from its form. It is plain data in
 * the record of the execution, so it survives a Wait node and a manual retry.
 */
export interface MeteringPlan {
  /** Name of the trigger node. */
  readonly trigger: string;
  readonly tasks: readonly PlannedTask[];
  /** In which the days and months of budgets begin. */
  readonly timeZone: string;
  /** Longest wait of a request, ms. */
  readonly maxMs: number;
  /** Longest response to expect from a request that states no maximum. */
  readonly maxOutputTokens?: number | undefined;
  readonly reusesResponses: boolean;
  readonly prices: readonly (OwnPrices & { readonly model: string })[];
}

export interface PlannedTask {
  readonly delivery: string;
  readonly tenant?: string | undefined;
  readonly traceparent?: string | undefined;
  /** Its expressions were evaluated with the item of this task. */
  readonly budget: BudgetSettings;
}

/** Name of the plan in the flow context of an execution. */
export const METERING_PLAN = 'agentSwarmMetering';

/** Undefined unless a trigger meters this execution, or has done so before a Wait node. */
export const planOf = (context: object): MeteringPlan | undefined =>
  flowContextOf(context)?.[METERING_PLAN] as MeteringPlan | undefined;

export function storePlan(context: object, plan: MeteringPlan): void {
  const flow = flowContextOf(context);
  if (flow) flow[METERING_PLAN] = plan;
}
