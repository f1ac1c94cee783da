import { TRIAL_MS } from '../../../src/engine/queues/queueHolds';
import { requestTrial } from '../../../src/engine/queues/controls';
import { QUEUE_ID } from '../shared/queueData';
import type { Execution, TenantSimulation } from './simulation';
import type { TenantTask } from './tasks';

interface Hold {
  trial?: Execution | undefined;
  /** No trial can have begun before this time. */
  openedAt: number;
}

/**
 * Spends and raises budgets and daily quotas, and checks these invariants while nothing fails:
 *
 * 1. Once the triggers have learnt of a rejection, no task of its scope starts before the period ends or a trial is
 *    requested.
 * 2. After that, only one task runs until the trial is decided.
 *
 * `complete` checks that every task ends after a release, and `expectNewTenantToStart` that a tenant's hold spares others.
 */
export class BudgetRules {
  /** The scopes whose budget was ever spent. */
  readonly spent = new Set<string>();
  /** The scopes that must be held, or on trial. */
  private readonly holds = new Map<string, Hold>();
  /** When a trial was last requested, in µs. */
  private requestedAt = 0;

  constructor(private readonly simulation: TenantSimulation) {}

  /** Rejects a request of the execution, which then fails. `tenant` is empty for the budget of the whole queue. */
  async reject(
    execution: Execution,
    tenant: string,
    leftMs: number,
    isSettled: boolean,
  ): Promise<void> {
    const { simulation } = this;
    const { fence } = execution.token;
    const until = Date.now() + leftMs;
    const spent = { label: 'Max Cost', limitUsd: 1, timeZone: 'UTC', tenant, until, fence };
    this.spent.add(tenant);
    this.holds.delete(tenant);
    const message = 'exhausted';
    await simulation.report(execution, {
      kind: 'retry_later',
      afterMs: 5000,
      counts: false,
      isFree: true,
      message,
      spent,
    });
    await simulation.notify();
    if (execution.state === 'running')
      await simulation.end(execution, { kind: 'failed', error: { name: 'Error', message } });
    if (!isSettled) return;
    await simulation.work();
    if (execution.isOverruled && fence > this.requestedAt)
      this.holds.set(tenant, { openedAt: until });
  }

  /** Fails the execution at a service's daily quota, which holds the tenant of its task. */
  async reachQuota(execution: Execution, leftMs: number, isSettled: boolean): Promise<void> {
    const { simulation } = this;
    const { tenant = '' } = execution.task.plan;
    const resetsAt = Date.now() + leftMs;
    const decides =
      execution.state === 'running' && !execution.hasReported && !execution.task.isCanceled;
    this.spent.add(tenant);
    this.holds.delete(tenant);
    const error = { name: 'Error', message: 'quota', refusal: 'rate_limited' } as const;
    await simulation.end(execution, {
      kind: 'failed',
      error: { ...error, dailyQuota: { resetsAt } },
    });
    if (!isSettled) return;
    await simulation.work();
    if (decides && execution.token.fence > this.requestedAt)
      this.holds.set(tenant, { openedAt: resetsAt });
  }

  /** Call this after any action that requests a trial. */
  trialRequested(): void {
    this.requestedAt = this.simulation.data.nowUs;
    for (const hold of this.holds.values()) hold.openedAt = Math.min(hold.openedAt, Date.now());
  }

  /** Simulates publishing higher limits. */
  async raise(): Promise<void> {
    await requestTrial(this.simulation.data.redis, QUEUE_ID);
    this.trialRequested();
  }

  started(execution: Execution): void {
    for (const scope of scopesOf(execution.task)) {
      const hold = this.holds.get(scope);
      if (!hold || !this.simulation.isCalm) continue;
      const { trial, openedAt } = hold;
      const isDecided =
        trial && (trial.state !== 'running' || trial.hasReported || trial.task.isCanceled);
      if (isDecided || Date.now() >= openedAt + TRIAL_MS) this.holds.delete(scope);
      else if (trial || Date.now() < openedAt)
        this.simulation.violate(
          `${execution.task.name} started while "${scope}" was ${trial ? 'on trial' : 'held'}`,
        );
      else hold.trial = execution;
    }
  }
}

const scopesOf = ({ plan }: TenantTask) => new Set(['', plan.tenant ?? '']);
