import { UnavailableError } from '../core/errors';
import { withTimeout } from '../core/retryWhileUnavailable';
import { currentTime, HOUR_MS } from '../core/time';
import type { CallUsage, ModelRequest } from '../domain/llmRequest';
import { DOLLAR } from '../domain/usage';
import type { WithRedis } from '../redis/client';
import { Gateway } from './gateways';
import { bundledList, findEntry, isClosedModel, type ListEntry, type PriceList } from './priceList';
import { listedTariff, type OwnPrices, ownTariff, type PricedModel, type Tariff } from './prices';
import { type RateConditions, tierOf } from './rates';
import { priceListsInUse } from './storedPriceList';
import { highestCost, isBounded, mostInputOf } from './worstCase';

/* All costs are in billionths of a dollar. */

/** The cost of a request that has ended. */
export interface Price {
  readonly cost: number;
  /** The bill may differ, for example because the provider reported no usage. */
  readonly isEstimate: boolean;
  /** Date of the price list that was used, such as `2026-10-15`. Undefined for own prices and stated costs. */
  readonly listDate?: string | undefined;
}

/** What a request can cost, before it is sent. */
export type Quote =
  | {
      readonly kind: 'priced';
      /** The prompt alone. */
      readonly least: number;
      /** With a response of `request.output` tokens, at the highest rates that the request allows. */
      readonly most: number;
      /**
       * Whether `price` can exceed `most` only by the error of the input estimate. False if the length of the response,
       * its reasoning or its hosted tools have no limit, and if a gateway may charge more than the list price.
       */
      readonly isBound: boolean;
      readonly listDate?: string | undefined;
    }
  /** The provider states the cost only in its response. */
  | { readonly kind: 'stated_later' }
  | {
      readonly kind: 'unpriced';
      /** Redis could not be read, and it may hold a price. */
      readonly unavailable?: UnavailableError | undefined;
    };

/** Prices the requests of one model. */
export interface Pricing {
  quote(request: ModelRequest): Quote;
  /**
   * @param respondingModel the model that the response names
   * @returns undefined when the price is not known
   */
  price(request: ModelRequest, used: CallUsage, respondingModel?: string): Price | undefined;
}

export interface PricingOptions {
  readonly model: Omit<PricedModel, 'names'>;
  /** Replace the published prices. */
  readonly ownPrices: OwnPrices | undefined;
  readonly withRedis: WithRedis;
  /** A request that is refused if it has no price. */
  readonly required?: ModelRequest | undefined;
}

/** What Redis adds to the bundled list. */
interface Knowledge {
  readonly lists: readonly PriceList[];
  readonly gateway?: Gateway | undefined;
  readonly unavailable?: UnavailableError | undefined;
}

const REDIS_WAIT_MS = 2000;

/** Never rejects, and waits at most two seconds for an unavailable Redis. Most calls need no round trip. */
export async function loadPricing(options: PricingOptions): Promise<Pricing> {
  const pricing = await readPricing(options, false);
  const quote = options.required && pricing.quote(options.required);
  // Another process may have learned within the last seconds that the gateway states its costs.
  return quote?.kind === 'unpriced' && !quote.unavailable
    ? await readPricing(options, true)
    : pricing;
}

async function readPricing(options: PricingOptions, isFresh: boolean): Promise<Pricing> {
  const { model, ownPrices, withRedis } = options;
  const address = !ownPrices && model.provider === 'openai_compatible' ? model.address : undefined;
  const reading = withRedis(async (redis): Promise<Knowledge> => {
    const [lists, gateway] = await Promise.all([
      priceListsInUse(redis),
      address === undefined ? undefined : Gateway.load(redis, withRedis, address, isFresh),
    ]);
    return { lists, gateway };
  });
  const late = () =>
    new UnavailableError('timeout', 'Redis did not return the price list in time', 'Try again.');
  const knowledge = await withTimeout(REDIS_WAIT_MS, reading, late).catch((error: unknown) => ({
    lists: [bundledList],
    unavailable: error instanceof UnavailableError ? error : undefined,
  }));
  return new ModelPricing(options, knowledge);
}

const OPENROUTER = /^https:\/\/([\w-]+\.)?openrouter\.ai(\/|$)/;
/** Names that only OpenRouter resolves, also behind a proxy. */
const OPENROUTER_MODEL = /^openrouter\/|:online$/;
/** OpenRouter lists the cheapest host of an open model. The host that serves a request may charge many times as much. */
const DEAREST_HOST_FACTOR = 20;
/** OpenAI's endpoints with data residency have a surcharge that the list lacks. */
const REGIONAL_OPENAI = /^https:\/\/\w+\.api\.openai\.com/;

class ModelPricing implements Pricing {
  private readonly entries = new Map<string, ListEntry | undefined>();

  constructor(
    private readonly options: PricingOptions,
    private readonly knowledge: Knowledge,
  ) {}

  quote(request: ModelRequest): Quote {
    const { model, input, serviceTier } = request;
    const at = currentTime();
    const ofPrompt = this.tariffOf(model, { input, serviceTier, at });
    if (!ofPrompt) {
      const isStated = this.isOpenRouter(model) || this.knowledge.gateway?.statesCostOf(model);
      const { unavailable } = this.knowledge;
      return isStated ? { kind: 'stated_later' } : { kind: 'unpriced', unavailable };
    }
    // Prices that depend on the date or the time of day may rise before the response ends.
    const costs = [at, at + HOUR_MS].map((time) => {
      const tariff = this.tariffOf(model, { input: mostInputOf(request), serviceTier, at: time });
      return highestCost(request, tariff ?? ofPrompt);
    });
    const markup = this.markupOf(model);
    return {
      kind: 'priced',
      least: ofPrompt.bill({ input }).cost,
      most: Math.round(Math.max(...costs) * markup),
      isBound: isBounded(request) && markup === 1,
      listDate: ofPrompt.listDate,
    };
  }

  price(request: ModelRequest, used: CallUsage, respondingModel?: string): Price | undefined {
    const { model } = request;
    const { gateway } = this.knowledge;
    // Servers other than OpenRouter also state 0 when they do not know the price.
    const isStated = used.cost !== undefined && (used.cost > 0 || this.isOpenRouter(model));
    if (isStated && !this.options.ownPrices) {
      const cost = Math.round((used.cost ?? 0) * DOLLAR);
      if (used.by === 'provider') {
        gateway?.noteStated(model, used, cost, this.calculate(request, used)?.cost);
      }
      return { cost, isEstimate: false };
    }
    if (used.output === undefined) return undefined;
    const calculated = this.calculate(request, used, respondingModel);
    if (calculated) return calculated;
    const cost = gateway?.estimate(model, used);
    if (cost !== undefined) return { cost, isEstimate: true };
    if (used.by === 'provider') gateway?.noteUnpriced(model);
    return undefined;
  }

  /** The cost at own or listed prices. */
  private calculate(
    request: ModelRequest,
    used: CallUsage,
    respondingModel?: string,
  ): Price | undefined {
    const { model, cacheTtl, alwaysSearches } = request;
    const serviceTier = used.serviceTier ?? request.serviceTier;
    const name = respondingModel && this.entryOf(respondingModel) ? respondingModel : model;
    const tariff = this.tariffOf(name, { input: used.input, serviceTier, at: currentTime() });
    if (!tariff) return undefined;
    // What the response leaves out is taken from the request.
    const assumesHour = cacheTtl === '1h' && !!used.written && used.writtenForHour === undefined;
    const assumesSearch = !!alwaysSearches && !used.toolCalls?.webSearch;
    const assumesTier = used.serviceTier === undefined && tierOf(serviceTier) !== undefined;
    const bill = tariff.bill({
      ...used,
      ...(assumesHour && { writtenForHour: used.written }),
      ...(assumesSearch && { toolCalls: { ...used.toolCalls, webSearch: 1 } }),
    });
    const isAssumed = used.by === 'estimate' || assumesHour || assumesSearch || assumesTier;
    const isEstimate = bill.isEstimate || isAssumed;
    if (this.options.ownPrices) return { cost: bill.cost, isEstimate };
    return {
      cost: bill.cost + Math.round((used.fee ?? 0) * DOLLAR),
      isEstimate: isEstimate || this.mayDifferFromList(model, name, respondingModel ?? name),
      listDate: tariff.listDate,
    };
  }

  private mayDifferFromList(requested: string, listedName: string, responding: string): boolean {
    const family = listedName.replace(/^.*\/|-latest$/g, '').toLowerCase();
    return (
      // An alias or a deployment has led to a model that the list lacks.
      !responding.toLowerCase().includes(family) ||
      this.isOpenRouter(requested) ||
      this.markupOf(requested) > 1 ||
      REGIONAL_OPENAI.test(this.options.model.address ?? '')
    );
  }

  /** By what factor a gateway's stated cost may exceed the list price. */
  private markupOf(model: string): number {
    if (this.options.ownPrices) return 1;
    const hasManyHosts = this.isOpenRouter(model) && !isClosedModel(model);
    const seen = this.knowledge.gateway?.markupOf(model) ?? 1;
    return Math.max(seen, hasManyHosts ? DEAREST_HOST_FACTOR : 1);
  }

  private isOpenRouter(model: string): boolean {
    const { provider, address = '' } = this.options.model;
    return (
      provider === 'openai_compatible' && (OPENROUTER.test(address) || OPENROUTER_MODEL.test(model))
    );
  }

  private tariffOf(model: string, conditions: RateConditions): Tariff | undefined {
    const { ownPrices } = this.options;
    const entry = this.entryOf(model);
    if (ownPrices) return ownTariff(ownPrices, entry, conditions);
    // The list lacks the search fee of these models, even if it matches the rest of the name.
    return entry && !model.endsWith(':online') ? listedTariff(entry, conditions) : undefined;
  }

  private entryOf(model: string): ListEntry | undefined {
    if (!this.entries.has(model)) {
      this.entries.set(model, findEntry(this.knowledge.lists, this.options.model, model));
    }
    return this.entries.get(model);
  }
}
