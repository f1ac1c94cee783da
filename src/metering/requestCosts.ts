import { retryWhileUnavailable } from '../core/retryWhileUnavailable';
import {
  type BudgetReservation,
  releaseBudgets,
  type ReservationWait,
  waitForBudgets,
} from '../costs/budgets';
import { type InFlightRequest, trackRequest } from '../costs/inFlight';
import { dayIn } from '../costs/periods';
import { loadPricing, type Price, type Pricing, type PricingOptions } from '../costs/pricing';
import { type PaidCall, recordNotSent } from '../costs/recordCosts';
import { swarmOfExecution, swarmOfRootExecution, swarmOfTask } from '../costs/swarms';
import type { CallUsage, ModelRequest } from '../domain/llmRequest';
import type { LiveToken } from '../domain/task';
import { DOLLAR } from '../domain/usage';
import type { WithRedis } from '../redis/client';
import { reportOutcomeWithRetry } from '../tasks/reportOutcome';
import {
  type AppliedBudget,
  appliedBudgets,
  budgetNames,
  BudgetRefusal,
  type BudgetSettings,
  busy,
  labelIn,
  misconfigured,
  type Payer,
  swarmBudget,
  swarmSettings,
  usedUp,
} from './budgetRules';
import { bookReport, type CostReport } from './reportedCosts';

export interface RequestCostsOptions
  extends PricingOptions, Pick<PaidCall, 'workflow' | 'tenant' | 'tasks'> {
  /** At least one, which may have no limit. */
  readonly budgets: readonly BudgetSettings[];
  /** Names the execution as the root of a swarm. Only used for requests without a task. */
  readonly rootExecution?: string | undefined;
  /** In which days and months begin. */
  readonly timeZone: string;
  /** Output tokens to reserve for a request without a maximum. By default `UNBOUNDED_OUTPUT`. */
  readonly unboundedOutput?: number | undefined;
  /** For error messages: the node that has the field Prices, unless it is the one that makes the request. */
  readonly pricesIn?: string | undefined;
  /** Runs before each reservation, and may throw to prevent the request. */
  check?(budgets: readonly AppliedBudget[]): void;
}

/** Several times the length of a long report, and the output limit of models such as GPT-4o. */
const UNBOUNDED_OUTPUT = 16_384;

/** Dollars per token that are reserved when the provider states the cost only afterwards: those of an expensive model. */
const ASSUMED_PRICE = { input: 15e-6, output: 75e-6 } as const;

/** By workflow and model: output tokens of the longest response in this process. */
const longestResponses = new Map<string, number>();

/** The money side of the LLM requests to one model: who pays, whether there is budget left, and what they cost. */
export class RequestCosts {
  /** The budgets that bind these requests, except those of their swarms. */
  readonly budgets: readonly AppliedBudget[];
  private readonly payer: Payer;
  /** Of the execution, for requests without a task. */
  private readonly swarm: string | undefined;

  constructor(private readonly options: RequestCostsOptions) {
    const { workflow, tenant, tasks, budgets } = options;
    // Several tasks pay equal shares, and none of them must end for what another one has cost.
    const task = tasks.length === 1 ? tasks[0] : undefined;
    this.payer = { workflowId: workflow.id, tenant, task };
    this.budgets = appliedBudgets(budgets, this.payer);
    const root = tasks.length === 0 ? options.rootExecution : undefined;
    this.swarm = root === undefined ? undefined : swarmOfExecution(root);
  }

  /**
   * Reserves money for one request. If a budget refuses it, its tasks are told first, because an agent may go on after
   * the error.
   *
   * @throws BudgetRefusal; ClosedError when the signal aborts; UnavailableError
   */
  async reserve(request: ModelRequest, wait: ReservationWait): Promise<Charge> {
    const { options } = this;
    return await this.withBudgets(wait, async (budgets) => {
      options.check?.(budgets);
      const required = budgets.length > 0 ? request : undefined;
      const pricing = await loadPricing({ ...options, required });
      const reserved =
        budgets.length > 0 ? await this.reserveMost(request, budgets, pricing, wait) : undefined;
      const payers = this.payersOf(request.model, reserved?.reservation);
      return new Charge(options.withRedis, request, pricing, reserved, payers);
    });
  }

  /**
   * Books requests that were made elsewhere, also above a budget.
   *
   * @param earlier what is booked for them already
   */
  async report(report: CostReport, earlier?: readonly PaidCall[]): Promise<Price | undefined> {
    return await bookReport(
      this.options,
      this.payersOf(report.model ?? 'unknown'),
      report,
      earlier,
    );
  }

  /** Call it after `report`, because no later request may come that a budget could refuse. @throws as `reserve` */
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
    use: (budgets: readonly AppliedBudget[]) => Promise<T>,
  ): Promise<T> {
    const { options } = this;
    const ofSwarms = await this.swarmBudgets(wait);
    try {
      return await use([...ofSwarms.budgets, ...this.budgets]);
    } catch (error) {
      // The tasks of several swarms must not end for what one swarm has cost. They run again, each alone.
      const isOfOne = !ofSwarms.areSeveral || ofSwarms.budgets.length === 0;
      if (error instanceof BudgetRefusal && isOfOne) {
        await reportRefusal(options.withRedis, options.tasks, error);
      }
      throw error;
    }
  }

  /** Read for each request: a fan-out of this execution may have set a limit since the last one. */
  private async swarmBudgets({ maxMs, signal }: ReservationWait) {
    const { withRedis, tasks, budgets } = this.options;
    const own = swarmSettings(budgets);
    const { swarm } = this;
    if (tasks.length === 0 && swarm === undefined) return { budgets: [], areSeveral: false };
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
      areSeveral: new Set(swarms.map((one) => one.swarm)).size > 1,
    };
  }

  /** Refuses when spending has left less than `required` of a budget. Does not wait for other reservations. */
  private async requireLeft(
    required: number,
    budgets: readonly AppliedBudget[],
    { maxMs, signal }: ReservationWait,
    effect?: string,
  ): Promise<void> {
    if (budgets.length === 0) return;
    const { withRedis, timeZone } = this.options;
    // Not 0: if this process died now, a process of release 1.1.0 could find the expired reservation, and its script fails
    // to remove a reservation of 0.
    const asked = { budgets, cost: 1, required, timeZone };
    const ask = () => waitForBudgets(withRedis, asked, { maxMs: 0, signal });
    const result = await retryWhileUnavailable(ask, { limitMs: maxMs, signal });
    if (result.kind === 'reserved') {
      result.reservation.stopRenewing();
      await releaseBudgets(withRedis, result.reservation);
    } else if (result.kind === 'used_up' && result.spent > 0) {
      throw usedUp(result.budget as AppliedBudget, result.spent, undefined, timeZone, effect);
    }
  }

  /** Undefined for a model that is free, which no budget needs to stop, and for a request that passes without a price. */
  private async reserveMost(
    request: ModelRequest,
    budgets: readonly AppliedBudget[],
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
      const { pricesIn } = this.options;
      const lacking = pricesIn === undefined ? 'is empty' : 'does not list this model';
      throw misconfigured(
        `${labelIn('Prices', pricesIn)} ${lacking}, and no price is published for "${request.model}", so its budget cannot be enforced`,
        "Enter the model's rates in Prices, or 0 for a free model. For a LiteLLM alias, you can instead send one request without a budget: the costs that LiteLLM reports are used from then on.",
      );
    }
    const assumed = request.input * ASSUMED_PRICE.input + output * ASSUMED_PRICE.output;
    const { least, most, isBound, listDate } =
      quote.kind === 'priced'
        ? quote
        : { least: 0, most: Math.round(assumed * DOLLAR), isBound: false, listDate: undefined };
    if (most === 0) return undefined;
    // Without a bound, `most` is only a guess, which must not be the reason for a refusal.
    const required = isBound ? most : Math.max(least, 1);
    const asked = { budgets, cost: most, required, timeZone };
    const result = await waitForBudgets(withRedis, asked, wait);
    switch (result.kind) {
      case 'reserved':
        return { ...result, output, price: { cost: most, isEstimate: true, listDate } };
      case 'timed_out':
        throw busy();
      case 'used_up': {
        const cost = isBound ? most : least || undefined;
        throw usedUp(result.budget as AppliedBudget, result.spent, cost, timeZone);
      }
    }
  }
}

const responsesOf = ({ id }: PaidCall['workflow'], { model }: ModelRequest): string =>
  `${id}\n${model}`;

/** Reports the outcome of a refusal for these tasks, if it has one. Never rejects. */
export async function reportRefusal(
  withRedis: WithRedis,
  tasks: readonly LiveToken[],
  { outcome }: BudgetRefusal,
): Promise<void> {
  if (!outcome) return;
  // A task may have ended, or another execution may own it.
  await Promise.allSettled(tasks.map((task) => reportOutcomeWithRetry(withRedis, task, outcome)));
}

interface Reserved {
  readonly reservation: BudgetReservation;
  readonly output: number;
  readonly price: Price;
}

/** What is booked for a request. */
export interface Booking {
  readonly used: Partial<CallUsage>;
  /** Undefined when the cost is not known. */
  readonly price: Price | undefined;
}

/** The cost of one request, from its reservation to its booking. `book` and `release` never reject. */
export class Charge {
  private inFlight: InFlightRequest | undefined;
  /** What counts if the provider may bill the request, but its usage is never learned. */
  estimate: Booking = { used: {}, price: undefined };

  constructor(
    private readonly withRedis: WithRedis,
    private readonly request: ModelRequest,
    private readonly pricing: Pricing,
    private readonly reserved: Reserved | undefined,
    private readonly payers: Omit<PaidCall, 'used'>,
  ) {}

  /** How long the request waited for other reservations, ms. */
  get waitedMs(): number {
    return this.reserved?.reservation.waitedMs ?? 0;
  }

  /**
   * The request is sent now.
   *
   * @param expectedOutput the tokens that its rate limit reserved, which are the estimate of a request without a budget
   */
  start(expectedOutput: number): void {
    const { request, reserved } = this;
    if (!request.mayBeUnpriced) {
      const output = reserved?.output ?? expectedOutput;
      const used = { input: request.input, output, by: 'estimate' } as const;
      const price = reserved?.price ?? this.pricing.price(request, used);
      this.estimate = { used, price: price && { ...price, isEstimate: true } };
    }
    this.inFlight = trackRequest(this.withRedis, this.callOf(this.estimate));
  }

  /** With a budget, a response whose cost is not known counts with its reservation. Otherwise it would be free. */
  bookingOf(used: CallUsage, respondingModel?: string): Booking {
    const price = this.pricing.price(this.request, used, respondingModel);
    // The reservation of an image or of audio is that of a long text, which says nothing about its cost.
    const reserved = this.request.mayBeUnpriced ? undefined : this.reserved;
    return { used, price: price ?? reserved?.price };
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

  /** The request was not sent. If Redis is unavailable, the reservation expires. */
  async release(): Promise<void> {
    const { reserved, inFlight, payers } = this;
    reserved?.reservation.stopRenewing();
    const releasing =
      inFlight?.end(undefined) ??
      (reserved && this.withRedis((redis) => recordNotSent(redis, payers)));
    await releasing?.catch(() => undefined);
  }

  callOf({ used: { input = 0, cached = 0, output = 0 }, price }: Booking): PaidCall {
    return {
      ...this.payers,
      used: { calls: 1, input, cached, output, cost: price?.cost ?? 0, unpriced: price ? 0 : 1 },
      isEstimate: price?.isEstimate,
      listDate: price?.listDate,
    };
  }
}
