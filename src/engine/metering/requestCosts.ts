import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import type { LiveToken } from '../../base/domain/task';
import type { WithRedis } from '../../base/redis/client';
import {
  loadPricing,
  type Price,
  type Pricing,
  type PricingOptions,
} from '../../llm/prices/pricing';
import type { CallUsage, ModelRequest } from '../../llm/providers/llmRequest';
import {
  type Budget,
  type BudgetReservation,
  type BudgetResult,
  releaseBudgets,
  type ReservationWait,
  waitForBudgets,
} from '../../llm/spending/budgets';
import { noteBudgetWait } from '../../llm/spending/budgetWaits';
import { type InFlightRequest, trackRequest } from '../../llm/spending/inFlight';
import { dayIn } from '../../llm/spending/periods';
import { type Amounts, type PaidCall, recordNotSent } from '../../llm/spending/recordCosts';
import {
  swarmOfExecution,
  swarmOfRootExecution,
  swarmOfTask,
} from '../../llm/spending/swarmLedger';
import { sendSignal } from '../queues/signals';
import { reportOutcomeWithRetry } from '../tasks/outcomes/reportOutcome';
import {
  type AppliedBudget,
  appliedBudgets,
  budgetNames,
  BudgetRefusal,
  type BudgetSettings,
  busy,
  type Payer,
  type Rejection,
  swarmBudget,
  swarmSettings,
  usedUp,
} from './budgetRules';
import { bookReport, type CostReport } from './reportedCosts';
import { assumedCost, describeAssumedPrice, withoutPrice } from './unpricedModels';

export interface RequestCostsOptions
  extends PricingOptions, Pick<PaidCall, 'workflow' | 'tenant' | 'tasks'> {
  /** The budget settings that apply. There is always at least one entry, though it may set no limits. */
  readonly budgets: readonly BudgetSettings[];
  /**
   * The unique name of the top-level n8n execution (in a sub-workflow, the outermost caller). Used only if `tasks` is
   * empty. Max Cost per Swarm then covers that execution, its sub-workflows and the tasks that they fan out.
   */
  readonly rootExecution?: string | undefined;
  /** The time zone that determines when daily and monthly budgets reset. */
  readonly timeZone: string;
  /** Output tokens to reserve for a request that sets no output limit. Defaults to `UNBOUNDED_OUTPUT`. */
  readonly unboundedOutput?: number | undefined;
  /**
   * The name of the node where the user enters custom prices, for error messages. Omitted if the prices are entered in
   * the same node that makes the request.
   */
  readonly pricesIn?: string | undefined;
  /** Whether an unpriced model counts against budgets at an assumed price. Otherwise a budget rejects its requests. */
  readonly assumesPrices?: boolean | undefined;
  /** Runs before each reservation, and may throw to prevent the request. */
  check?(budgets: readonly AppliedBudget[]): void;
}

/**
 * Output tokens assumed for a request without an output limit: GPT-4o's maximum, and several times the length of a long
 * report.
 */
const UNBOUNDED_OUTPUT = 16_384;

/** Output tokens reported for an aborted request if this process has seen no response of its workflow and model. */
const USUAL_OUTPUT = 1_000;

/** The largest output token count seen in this process, by workflow and model. */
const longestResponses = new Map<string, number>();

/** Enforces budgets and records costs for the LLM requests to one model. */
export class RequestCosts {
  /** The budgets that apply, excluding swarm budgets, which are looked up per request. */
  readonly budgets: readonly AppliedBudget[];
  private readonly payer: Payer;
  /**
   * The ID under which the top-level execution's costs are totalled for Max Cost per Swarm. Set only if the execution
   * is not running a task.
   */
  private readonly swarm: string | undefined;

  constructor(private readonly options: RequestCostsOptions) {
    const { workflow, tenant, tasks, budgets } = options;
    // Per-task budgets do not apply to a batch, because one task's spending must not fail the other tasks.
    const task = tasks.length === 1 ? tasks[0] : undefined;
    this.payer = { workflowId: workflow.id, tenant, task };
    this.budgets = appliedBudgets(budgets, this.payer);
    const root = tasks.length === 0 ? options.rootExecution : undefined;
    this.swarm = root === undefined ? undefined : swarmOfExecution(root);
  }

  /**
   * Reserves budget for one LLM request.
   *
   * If a budget is exhausted or cannot be enforced, this also dead-letters, fails or defers the request's tasks before
   * it throws. Throwing alone is not enough, because an agent may catch the error and carry on.
   *
   * It throws without changing the tasks in two cases:
   *
   * - The wait for other requests to release their reservations timed out.
   * - The tasks are a batch from several swarms (fan-out trees), and a Max Cost per Swarm applies.
   *
   * @throws BudgetRefusal; ClosedError when the signal aborts; UnavailableError
   */
  async reserve(request: ModelRequest, wait: ReservationWait): Promise<Charge> {
    const { options } = this;
    return await this.withBudgets(wait, async (budgets, swarms) => {
      options.check?.(budgets);
      const required = budgets.length > 0 ? request : undefined;
      const pricing = await loadPricing({ ...options, required });
      const reserved =
        budgets.length > 0
          ? await this.reserveMost(request, { budgets, swarms }, pricing, wait)
          : undefined;
      const payers = this.payersOf(request.model, reserved?.reservation);
      return new Charge(options.withRedis, request, pricing, reserved, payers);
    });
  }

  /**
   * Records the cost of requests that have already been made, even if that exceeds a budget.
   *
   * @param earlier existing records of the same requests, which the report replaces
   */
  async report(
    report: CostReport,
    earlier?: readonly PaidCall[],
    onRecorded?: (amounts: Amounts) => void,
  ): Promise<Price | undefined> {
    return await bookReport(
      this.options,
      this.payersOf(report.model ?? 'unknown'),
      report,
      earlier,
      onRecorded,
    );
  }

  /**
   * Throws like `reserve` if a budget is overspent. Call this after `report`. Otherwise only the next request would
   * detect the overspending, and there may be no next request.
   */
  async refuseIfExceeded(wait: ReservationWait): Promise<void> {
    await this.withBudgets(wait, (budgets) =>
      this.requireLeft(0, budgets, wait, 'The reported cost was recorded.'),
    );
  }

  private payersOf(model: string, reservation?: BudgetReservation): Omit<PaidCall, 'used'> {
    const { tasks, workflow, tenant, timeZone, budgets } = this.options;
    return {
      ...{ tasks, workflow, model, tenant, timeZone },
      swarm: this.swarm,
      provider: this.options.model.provider,
      budgets: budgetNames(budgets, this.payer),
      day: reservation?.day ?? dayIn(timeZone),
      reservation: reservation?.id,
    };
  }

  private async withBudgets<T>(
    wait: ReservationWait,
    use: (budgets: readonly AppliedBudget[], swarms: readonly string[]) => Promise<T>,
  ): Promise<T> {
    const { options } = this;
    const ofSwarms = await this.swarmBudgets(wait);
    try {
      return await use([...ofSwarms.budgets, ...this.budgets], ofSwarms.swarms);
    } catch (error) {
      // `reportRefusal` acts on every task in the batch. Skip it if the tasks belong to several swarms (fan-out trees)
      // and a swarm budget applies: one swarm's overspending must not end another swarm's tasks. The error is still
      // thrown, so each task is retried on its own.
      const isOfOne = ofSwarms.swarms.length <= 1 || ofSwarms.budgets.length === 0;
      if (error instanceof BudgetRefusal && isOfOne) {
        await reportRefusal(options.withRedis, options.tasks, error);
      }
      throw error;
    }
  }

  /**
   * Reads the swarm budgets. They are not cached, because a fan-out in this execution may set a limit between two
   * requests.
   */
  private async swarmBudgets({ maxMs, signal }: ReservationWait) {
    const { withRedis, tasks, budgets } = this.options;
    const own = swarmSettings(budgets);
    const { swarm } = this;
    if (tasks.length === 0 && swarm === undefined) return { budgets: [], swarms: [] };
    const read = () =>
      withRedis((redis) =>
        Promise.all(
          swarm === undefined
            ? tasks.map((task) => swarmOfTask(redis, task, own?.perSwarm))
            : [swarmOfRootExecution(redis, swarm, own?.perSwarm)],
        ),
      );
    const swarms = await retryWhileUnavailable(read, { limitMs: maxMs, signal });
    const highestFirst = swarms
      .flatMap((one) => swarmBudget(own, one))
      .sort((a, b) => b.limit - a.limit);
    return {
      budgets: [...new Map(highestFirst.map((budget) => [budget.name, budget])).values()],
      swarms: [...new Set(swarms.map((one) => one.swarm))],
    };
  }

  /**
   * Throws a BudgetRefusal unless every budget has at least the `required` amount left. Money that other requests have
   * only reserved counts as available.
   */
  private async requireLeft(
    required: number,
    budgets: readonly AppliedBudget[],
    { maxMs, signal }: ReservationWait,
    effect?: string,
  ): Promise<void> {
    if (budgets.length === 0) return;
    const { withRedis, timeZone, workflow } = this.options;
    // Check the budgets by making an empty reservation and releasing it.
    const asked = { budgets, cost: 0, required, timeZone, workflow };
    const ask = () => waitForBudgets(withRedis, asked, { maxMs: 0, signal });
    const result = await retryWhileUnavailable(ask, { limitMs: maxMs, signal });
    if (result.kind === 'reserved') {
      result.reservation.stopRenewing();
      await releaseBudgets(withRedis, result.reservation);
    } else if (result.kind === 'used_up' && result.spent > 0) {
      throw this.refusalOf(result, { effect });
    }
  }

  private refusalOf(
    { budget, spent }: Extract<BudgetResult, { kind: 'used_up' }>,
    details: Pick<Rejection, 'cost' | 'effect'>,
  ): BudgetRefusal {
    const { timeZone, tasks } = this.options;
    return usedUp(budget as AppliedBudget, { ...details, spent, timeZone, fence: tasks[0]?.fence });
  }

  /**
   * Reserves a request's worst-case cost. Returns undefined if the model is free, or if the request is allowed to run
   * unpriced.
   */
  private async reserveMost(
    request: ModelRequest,
    {
      budgets,
      swarms,
    }: { readonly budgets: readonly AppliedBudget[]; readonly swarms: readonly string[] },
    pricing: Pricing,
    wait: ReservationWait,
  ): Promise<Reserved | undefined> {
    const { withRedis, timeZone, workflow, unboundedOutput = UNBOUNDED_OUTPUT } = this.options;
    const longest = longestResponses.get(responsesOf(workflow, request)) ?? 0;
    const output = request.maxOutput ?? Math.max(unboundedOutput, longest);
    const quote = pricing.quote({ ...request, output });
    if (quote.kind === 'unpriced') {
      if (quote.unavailable) throw quote.unavailable;
      if (request.mayBeUnpriced) {
        await this.requireLeft(1, budgets, wait);
        return undefined;
      }
      if (!this.options.assumesPrices) throw withoutPrice(request.model, this.options.pricesIn);
    }
    const { least, most, isBound, listDate } =
      quote.kind === 'priced'
        ? quote
        : {
            least: 0,
            most: assumedCost(request.input, output),
            isBound: false,
            listDate: undefined,
          };
    if (most === 0) return undefined;
    // Normally the budget must cover the request's maximum cost (`most`). If the cost has no upper bound, `most` is
    // only a guess, so the budget need only cover the cost of the prompt (`least`).
    const required = isBound ? most : Math.max(least, 1);
    const waits = (budget: Budget, left: number) => {
      // A task's own budget does not hold up the other tasks.
      if (budget.task) return;
      const { label, limit } = budget as AppliedBudget;
      const atOnce = Math.max(1, Math.floor(left / most));
      const note = {
        label,
        limit,
        reserved: most,
        atOnce,
        hasMaximum: request.maxOutput !== undefined,
      };
      for (const swarm of swarms)
        withRedis((redis) => noteBudgetWait(redis, swarm, note)).catch(() => undefined);
      const queueId = this.options.tasks[0]?.queueId;
      if (queueId) sendSignal(withRedis, queueId, { kind: 'budget', name: label });
    };
    const asked = { budgets, cost: most, required, timeZone, workflow, waits };
    const result = await waitForBudgets(withRedis, asked, wait);
    switch (result.kind) {
      case 'reserved': {
        const price =
          quote.kind === 'unpriced' ? undefined : { cost: most, isEstimate: true, listDate };
        return { ...result, output, price };
      }
      case 'timed_out':
        throw busy(this.options.tasks.length > 0);
      case 'used_up': {
        const cost = isBound ? most : least || undefined;
        const effect =
          quote.kind === 'unpriced'
            ? `The model was not called. ${describeAssumedPrice(request.model, this.options.pricesIn)}`
            : undefined;
        throw this.refusalOf(result, { cost, effect });
      }
    }
  }
}

const responsesOf = ({ id }: PaidCall['workflow'], { model }: ModelRequest): string =>
  `${id}\n${model}`;

/**
 * Dead-letters, fails or defers each task, as the budget error's `outcome` specifies. Does nothing if there is no
 * `outcome`. Never rejects.
 */
export async function reportRefusal(
  withRedis: WithRedis,
  tasks: readonly LiveToken[],
  { outcome }: BudgetRefusal,
): Promise<void> {
  if (!outcome) return;
  // Ignore failures: a task may already have ended, or another execution may have taken it over.
  await Promise.allSettled(tasks.map((task) => reportOutcomeWithRetry(withRedis, task, outcome)));
}

interface Reserved {
  readonly reservation: BudgetReservation;
  readonly output: number;
  /** Undefined if the model has no price. */
  readonly price: Price | undefined;
}

/** The usage and cost to record for an LLM request. */
export interface Booking {
  readonly used: Partial<CallUsage>;
  /** Undefined when the cost is not known. */
  readonly price: Price | undefined;
  /** See `PaidCall.assumed`. */
  readonly assumed?: number | undefined;
}

/** Tracks one request's cost from its budget reservation until it is recorded. `book` and `release` never reject. */
export class Charge {
  private inFlight: InFlightRequest | undefined;
  /** The usage and cost to record if the request may be billed but its actual usage is never reported. */
  estimate: Booking = { used: {}, price: undefined };

  constructor(
    private readonly withRedis: WithRedis,
    private readonly request: ModelRequest,
    private readonly pricing: Pricing,
    private readonly reserved: Reserved | undefined,
    private readonly payers: Omit<PaidCall, 'used'>,
  ) {}

  /** How long the request waited for other requests to release their budget reservations, in ms. */
  get waitedMs(): number {
    return this.reserved?.reservation.waitedMs ?? 0;
  }

  /**
   * Registers the request as in flight, and estimates its cost. Call this just before sending.
   *
   * @param expectedOutput the number of output tokens reserved in the rate limit
   */
  start(expectedOutput: number): void {
    const { request, reserved } = this;
    if (!request.mayBeUnpriced) {
      // A reservation covers the output limit, which few responses reach.
      const usual = longestResponses.get(responsesOf(this.payers.workflow, request));
      const output = Math.min(expectedOutput, reserved?.output ?? Infinity, usual ?? USUAL_OUTPUT);
      const used = { input: request.input, output, by: 'estimate' } as const;
      const price = this.pricing.price(request, used) ?? reserved?.price;
      // Reports show the likely cost. A budget is an upper bound, so it counts all that was reserved.
      const assumed = price && reserved?.price && Math.max(0, reserved.price.cost - price.cost);
      this.estimate = price
        ? { used, price: { ...price, isEstimate: true }, assumed }
        : this.unpriced(used, reserved?.output);
    }
    this.inFlight = trackRequest(this.withRedis, this.callOf(this.estimate));
  }

  /**
   * Prices a finished request. If its cost is unknown, the reserved amount or the assumed price is charged, so that the
   * request cannot bypass its budget.
   */
  bookingOf(used: CallUsage, respondingModel?: string): Booking {
    const price = this.pricing.price(this.request, used, respondingModel);
    // Do not estimate an image or audio request's cost from its reservation, which is merely the price of a long text
    // response.
    const reserved = this.request.mayBeUnpriced ? undefined : this.reserved;
    const known = price ?? reserved?.price;
    return known || !reserved ? { used, price: known } : this.unpriced(used);
  }

  async book(booking: Booking): Promise<void> {
    this.reserved?.reservation.stopRenewing();
    const { output = 0, by } = booking.used;
    const name = responsesOf(this.payers.workflow, this.request);
    if (by === 'provider' && output > (longestResponses.get(name) ?? 0)) {
      longestResponses.set(name, output);
    }
    await this.inFlight?.end(this.callOf(booking)).catch(() => undefined);
  }

  /**
   * Releases the reservation of a request that was never sent. If Redis is unavailable, the reservation expires
   * instead.
   */
  async release(): Promise<void> {
    const { reserved, inFlight, payers } = this;
    reserved?.reservation.stopRenewing();
    const releasing =
      inFlight?.end(undefined) ??
      (reserved && this.withRedis((redis) => recordNotSent(redis, payers)));
    await releasing?.catch(() => undefined);
  }

  callOf({ used: { input = 0, cached = 0, output = 0 }, price, assumed }: Booking): PaidCall {
    return {
      ...this.payers,
      used: { calls: 1, input, cached, output, cost: price?.cost ?? 0, unpriced: price ? 0 : 1 },
      isEstimate: price?.isEstimate,
      listDate: price?.listDate,
      ...(assumed !== undefined && { assumed }),
    };
  }

  private unpriced(used: CallUsage, output = used.output): Booking {
    const { reserved } = this;
    return {
      used,
      price: undefined,
      assumed: reserved && assumedCost(used.input, output ?? reserved.output),
    };
  }
}
