import type { INode } from 'n8n-workflow';

import type { BudgetSettings, ModelOwner, OwnPrices, RateLimitLimits } from '../../../src/internal';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';

/**
 * The LLM metering settings of one execution, as read from the Agent Swarm Trigger form. They are stored as plain data
 * in the execution record, so they survive a Wait node and a manual retry.
 */
export interface MeteringPlan {
  /** Name of the trigger node. */
  readonly trigger: string;
  /**
   * What it takes to read the trigger's credential again: its ID, never its data. Set if metering follows the task into
   * all of its executions. Otherwise metering has gaps: see `unmetered/gapWatch.ts`.
   */
  readonly source?: Pick<INode, 'type' | 'typeVersion' | 'credentials'> | undefined;
  readonly tasks: readonly PlannedTask[];
  /** The time zone in which daily and monthly budgets reset. */
  readonly timeZone: string;
  /** How long an LLM request may wait for the rate limit and the budget, in ms. */
  readonly maxMs: number;
  /** The number of output tokens to reserve for a request that sets no maximum. */
  readonly maxOutputTokens?: number | undefined;
  readonly reusesResponses: boolean;
  /** See the differences of the same names in `versions.ts`. */
  readonly passesRefusalOn?: boolean | undefined;
  readonly assumesPrices?: boolean | undefined;
  readonly prices: readonly (OwnPrices & { readonly model: string })[];
  /** Absent in the plans of release 1.3.0. @compat 1.3.0 data */
  readonly limits?: { readonly owner: ModelOwner; readonly models: readonly ModelLimits[] };
  /** The LLM requests of the execution and its sub-workflows so far. */
  counts?: RequestCounts;
}

/** A row of Model Limits. `limits` is undefined if its expressions have returned null. */
export interface ModelLimits {
  readonly model: string;
  readonly limits: RateLimitLimits | undefined;
}

/** What hints say about LLM requests. `calls`, `cost`, `unpriced` and `estimated` are as in `StoredUsage`. */
export type RequestCounts = Record<
  'calls' | 'cost' | 'unpriced' | 'estimated' | 'failed' | 'reused' | 'unsent' | 'waitedMs',
  number
>;

export interface PlannedTask {
  readonly delivery: string;
  readonly tenant?: string | undefined;
  readonly traceparent?: string | undefined;
  /** The budget settings, with their expressions evaluated against this task's item. */
  readonly budget: BudgetSettings;
}

/** The key under which the `MeteringPlan` is stored in an execution's flow context. */
export const METERING_PLAN = 'agentSwarmMetering';

/**
 * Returns the LLM metering settings that the trigger stored in this execution, or undefined if metering is off. The
 * settings are still available after a Wait node.
 */
export const planOf = (context: object): MeteringPlan | undefined =>
  flowContextOf(context)?.[METERING_PLAN] as MeteringPlan | undefined;

/** Returns the plan in a flow context if metering follows its task. */
export function followingPlanIn(flow: Readonly<Record<string, unknown>>): MeteringPlan | undefined {
  const plan = flow[METERING_PLAN] as MeteringPlan | undefined;
  return plan?.source && plan;
}

export function storePlan(context: object, plan: MeteringPlan): void {
  const flow = flowContextOf(context);
  if (flow) flow[METERING_PLAN] = plan;
}
