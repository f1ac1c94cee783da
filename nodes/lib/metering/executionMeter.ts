import {
  type BudgetSettings,
  type LiveToken,
  type OwnPrices,
  type RateLimitLimits,
  type RedisSettings,
} from '../../../src/internal';
import { liveTokenOf } from '../executions/deliveryFinder';
import type { MeteringPlan, PlannedTask } from '../executions/meteringPlan';
import { inheritBudgets } from './budgetFields';
import { RequestHints } from './hints';
import { modelKeyOf } from './measure';
import { NodeMeter } from './nodeMeter';
import { digestOf } from './planSignature';
import { DEFAULTS } from './settings';
import { type CallTasks, type MeteredContext, tasksOfCall } from './tasksOfCall';
import { warningView } from './unpricedWarning';

/** Applies Agent Swarm Trigger's metering settings to the nodes of an execution and its sub-workflows. */
export class ExecutionMeter {
  readonly hints: RequestHints;
  /** The digest of the plan before any node could change it. */
  readonly digest: string;
  private readonly tasks: readonly (PlannedTask & { readonly token: LiveToken })[];

  constructor(
    readonly plan: MeteringPlan,
    readonly redis: RedisSettings,
  ) {
    this.hints = new RequestHints(plan);
    this.digest = digestOf(plan);
    this.tasks = plan.tasks.flatMap((task) => {
      const token = liveTokenOf(task.delivery);
      return token ? [{ ...task, token }] : [];
    });
  }

  get queueId(): string | undefined {
    return this.tasks[0]?.token.queueId;
  }

  /** Returns the budgets that the trigger configured for the given tasks. */
  budgetsOf(tokens: readonly LiveToken[]): BudgetSettings[] {
    const keys = new Set(tokens.map(({ key }) => key));
    return this.tasks.flatMap(({ token, budget }) => (keys.has(token.key) ? [budget] : []));
  }

  readonly pricesOf = (model: string): OwnPrices | undefined =>
    this.plan.prices.find((one) => one.model === modelKeyOf(model));

  readonly limitsOf = (model: string): RateLimitLimits | undefined =>
    this.plan.limits?.models.find((one) => one.model === modelKeyOf(model))?.limits;

  /**
   * Creates the meter for one node's requests.
   *
   * @param itemIndex the item that the requests are for, if known. In a batch, it determines which task is charged.
   * @throws NodeOperationError if a budget cannot be enforced. The execution is failed as well.
   */
  async open(context: MeteredContext, itemIndex?: number): Promise<NodeMeter> {
    const { trigger, timeZone, maxMs, maxOutputTokens, reusesResponses, limits } = this.plan;
    const tasks = await this.findTasks(context, itemIndex);
    const tenant = tasks.tenant ?? '';
    const index = itemIndex ?? 0;
    const meter: NodeMeter = await NodeMeter.open({
      ...{ context, tasks, timeZone, reusesResponses },
      itemIndex: index,
      redis: this.redis,
      queueId: this.queueId,
      owner: limits?.owner,
      limitsOf: this.limitsOf,
      hasNoLimits: limits?.models.length === 0,
      traceparent: this.tasks.find(({ token }) => token.key === tasks.tasks[0]?.key)?.traceparent,
      settings: {
        rateLimit: undefined,
        limits: undefined,
        maxMs,
        charsPerToken: DEFAULTS.charsPerToken,
        maxOutputTokens: maxOutputTokens ?? DEFAULTS.maxOutputTokens,
        unboundedOutput: maxOutputTokens,
      },
      tenants: { first: tenant, payer: tenant, areSeveral: tasks.hasSeveralTenants === true },
      hints: this.hints,
      view: warningView(context, () => meter.money.limit),
      isStrict: true,
      passesRefusalOn: this.plan.passesRefusalOn === true,
      assumesPrices: this.plan.assumesPrices,
      pricesIn: trigger,
      readBudgets: (payer) => [
        ...inheritBudgets(context, index, payer),
        ...this.budgetsOf(tasks.tasks),
      ],
      readPrices: () => this.pricesOf,
      explainMissingTenant: () => 'Send the task with a tenant.',
    });
    return meter;
  }

  /**
   * Returns the tasks to charge for a node's requests. Items are traced back to their tasks only if the execution is a
   * batch.
   */
  async findTasks(context: MeteredContext, itemIndex?: number): Promise<CallTasks> {
    const traced = this.tasks.length > 1 ? await tasksOfCall(context, itemIndex) : undefined;
    if (traced && traced.tasks.length > 0) return traced;
    const tokens = this.tasks.map(({ token }) => token);
    const [tenant, ...others] = new Set(this.tasks.map((task) => task.tenant));
    return {
      tasks: tokens,
      isAlone: tokens.length === 1,
      batch: tokens.length > 1 ? tokens : undefined,
      ...(others.length === 0 ? { tenant } : { hasSeveralTenants: true }),
    };
  }
}
