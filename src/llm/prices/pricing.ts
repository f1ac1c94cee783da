import { UnavailableError } from '../../base/core/errors';
import { currentTime, HOUR_MS } from '../../base/core/time';
import { withTimeout } from '../../base/core/timers';
import { DOLLAR } from '../../base/domain/usage';
import type { WithRedis } from '../../base/redis/client';
import type { CallUsage, ModelRequest } from '../providers/llmRequest';
import { COMPATIBLE, hostOf, isHostIn, providerAtHost } from '../providers/lookup';
import type { Provider } from '../providers/provider';
import { PROVIDERS } from '../providers/table';
import { readAlias, storeAlias } from './aliases';
import { baseRatesOf } from './bill';
import { Gateway } from './gateways';
import {
  bundledList,
  findEntry,
  isProprietaryModel,
  type ListEntry,
  type PriceList,
} from './priceList';
import { type RateConditions, tierOf } from './rates';
import { priceListsInUse } from './storedPriceList';
import { listedTariff, type OwnPrices, ownTariff, type PricedModel, type Tariff } from './tariffs';
import { highestCost, isBounded, mostInputOf } from './worstCase';

/*
 * Prices LLM requests: `quote` before a request is sent, and `price` afterwards. Sources in order of precedence: the
 * user's custom prices, a cost reported in the response, the price lists, and extrapolation from a gateway's earlier
 * responses. All costs are in billionths of a dollar.
 */

/** The cost of a request that has ended. */
export interface Price {
  readonly cost: number;
  /** Whether the provider's invoice may differ, for example because the response reported no usage. */
  readonly isEstimate: boolean;
  /** The date of the price list used, such as `2026-10-15`. Undefined for custom prices and provider-reported costs. */
  readonly listDate?: string | undefined;
}

/** The range of possible costs of an LLM request that has not been sent yet. */
export type Quote =
  | {
      readonly kind: 'priced';
      /** The minimum cost, which covers only the prompt. */
      readonly least: number;
      /** The worst-case cost: a response of `request.output` tokens, at the highest rates that can apply. */
      readonly most: number;
      /**
       * Whether `most` is a true upper bound, apart from errors in the input token estimate. False if output, reasoning
       * or hosted tool calls are unlimited, or if a gateway may charge more than the list price.
       */
      readonly isBound: boolean;
      readonly listDate?: string | undefined;
    }
  /** No price is known in advance, but the provider will report the cost in its response. */
  | { readonly kind: 'stated_later' }
  | {
      readonly kind: 'unpriced';
      /** Set if Redis was unavailable, in which case a price stored there may have been missed. */
      readonly unavailable?: UnavailableError | undefined;
    };

/** Prices the requests of one model. */
export interface Pricing {
  quote(request: ModelRequest): Quote;
  /**
   * Returns the cost of a finished request, or undefined if no price is known.
   *
   * @param respondingModel the model name in the response
   */
  price(request: ModelRequest, used: CallUsage, respondingModel?: string): Price | undefined;
}

export interface PricingOptions {
  readonly model: Omit<PricedModel, 'names'>;
  /** Identifies the account or server. Without it, the model behind an alias is not remembered. */
  readonly account?: string | undefined;
  /** Custom prices, which override the price lists. */
  readonly ownPrices: OwnPrices | undefined;
  readonly withRedis: WithRedis;
  /**
   * The request that is about to be sent. Set only if a budget applies, because the request then needs a price. If no
   * price is found, `loadPricing` tries again without using its cached data about the LLM gateway, and looks
   * for an alias.
   */
  readonly required?: ModelRequest | undefined;
}

/** Pricing data loaded from Redis: the price lists in use, and the costs that the gateway has reported. */
interface Knowledge {
  readonly lists: readonly PriceList[];
  readonly gateway?: Gateway | undefined;
  /** The model that last responded under the requested name, if that name has no price. */
  readonly lastResponder?: string | undefined;
  readonly unavailable?: UnavailableError | undefined;
}

const REDIS_WAIT_MS = 2000;

/**
 * Loads the pricing for a model, usually from the in-process cache. Never rejects: if Redis does not reply within two
 * seconds, only the bundled price list is used.
 */
export async function loadPricing(options: PricingOptions): Promise<Pricing> {
  const pricing = await readPricing(options, false);
  const quote = options.required && pricing.quote(options.required);
  // If no price was found, read again without the cache. Another process may have just recorded in Redis that the
  // model's LLM gateway reports costs in its responses, which makes a price unnecessary.
  return quote?.kind === 'unpriced' && !quote.unavailable
    ? await readPricing(options, true)
    : pricing;
}

async function readPricing(options: PricingOptions, isFresh: boolean): Promise<Pricing> {
  const { model, account, ownPrices, withRedis, required } = options;
  const alias = isFresh && account && required ? { account, name: required.model } : undefined;
  const address = !ownPrices && model.provider === COMPATIBLE ? model.address : undefined;
  const reading = withRedis(async (redis): Promise<Knowledge> => {
    const [lists, gateway, lastResponder] = await Promise.all([
      priceListsInUse(redis),
      address === undefined ? undefined : Gateway.load(redis, withRedis, address, isFresh),
      alias && readAlias(redis, alias),
    ]);
    return { lists, gateway, lastResponder };
  });
  const late = () =>
    new UnavailableError('timeout', 'Redis did not return the price list in time', 'Try again.');
  const knowledge = await withTimeout(REDIS_WAIT_MS, reading, late).catch((error: unknown) => ({
    lists: [bundledList],
    unavailable: error instanceof UnavailableError ? error : undefined,
  }));
  return new ModelPricing(options, knowledge);
}

class ModelPricing implements Pricing {
  private readonly entries = new Map<string, ListEntry | undefined>();

  constructor(
    private readonly options: PricingOptions,
    private readonly knowledge: Knowledge,
  ) {}

  quote(asked: ModelRequest): Quote {
    const request = { ...asked, model: this.knowledge.lastResponder ?? asked.model };
    const { model, input, serviceTier } = request;
    const at = currentTime();
    const ofPrompt = this.tariffOf(model, { input, serviceTier, at });
    if (!ofPrompt) {
      const isStated =
        this.providerOf(model)?.statesCosts ?? this.knowledge.gateway?.statesCostOf(model);
      const { unavailable } = this.knowledge;
      return isStated ? { kind: 'stated_later' } : { kind: 'unpriced', unavailable };
    }
    // Some prices depend on the date or the time of day, so they can rise during a request. Calculate the cost both now
    // and an hour from now, and use the higher result.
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
    // Trust a cost of 0 only from a provider that always states costs. Other servers report 0 for an unknown price.
    const isStated =
      used.cost !== undefined && (used.cost > 0 || this.providerOf(model)?.statesCosts);
    if (isStated && !this.options.ownPrices) {
      const cost = Math.round((used.cost ?? 0) * DOLLAR);
      if (used.by === 'provider') {
        gateway?.noteStated(model, used, cost, this.calculate(request, used)?.cost);
      }
      return { cost, isEstimate: false };
    }
    if (used.output === undefined) return undefined;
    const calculated = this.calculate(request, used, this.responderOf(model, respondingModel));
    // A gateway's earlier costs per token say nothing about seconds or pages.
    if (calculated || used.units) return calculated;
    const cost = gateway?.estimate(model, used);
    if (cost !== undefined) return { cost, isEstimate: true };
    if (used.by === 'provider') gateway?.noteUnpriced(model);
    return undefined;
  }

  /** Remembers the model behind an unlisted name. If the response does not reveal it, returns the remembered one. */
  private responderOf(name: string, responding = name): string | undefined {
    const { account, ownPrices, withRedis } = this.options;
    const { lastResponder } = this.knowledge;
    if (responding === name) return lastResponder;
    // An unlisted model replaces a listed one too, because the alias may have been pointed elsewhere.
    const isAlias = !this.entryOf(name) && (lastResponder ?? this.entryOf(responding));
    if (account && !ownPrices && isAlias) {
      // After a failed write, the next response tries again.
      withRedis((redis) => storeAlias(redis, { account, name }, responding)).catch(() => undefined);
    }
    return responding;
  }

  /** Calculates the cost from the usage, at custom or list prices. */
  private calculate(
    request: ModelRequest,
    used: CallUsage,
    respondingModel?: string,
  ): Price | undefined {
    const [first, ...extra] = used.steps ?? [];
    if (!first) return this.calculateStep(request, used, respondingModel);
    // Price each step separately, because its model and the length of its prompt determine the rates.
    const price = this.calculateStep(request, { ...used, ...first }, respondingModel);
    if (!price) return undefined;
    const { serviceTier } = used;
    return extra.reduce<Price>((sum, step) => {
      const tokens = { ...step, serviceTier };
      const ofStep = this.calculateStep(request, tokens, step.model ?? respondingModel);
      // Custom prices are those of the requested model, so they only approximate the cost of another model.
      const isOther = this.options.ownPrices !== undefined && step.model !== undefined;
      const isEstimate = sum.isEstimate || isOther || (ofStep?.isEstimate ?? true);
      return { ...sum, cost: sum.cost + (ofStep?.cost ?? 0), isEstimate };
    }, price);
  }

  private calculateStep(
    request: ModelRequest,
    used: CallUsage,
    respondingModel?: string,
  ): Price | undefined {
    const { model, cacheTtl, alwaysSearches } = request;
    const serviceTier = used.serviceTier ?? request.serviceTier;
    const name = respondingModel && this.entryOf(respondingModel) ? respondingModel : model;
    const baseRates = baseRatesOf(used);
    const tariff = this.tariffOf(name, {
      input: used.input,
      serviceTier,
      at: currentTime(),
      baseRates,
    });
    if (!tariff) return undefined;
    // If the response omits a billing detail, infer it from the request's options.
    const assumesHour = cacheTtl === '1h' && !!used.written && used.writtenForHour === undefined;
    const assumesSearch = !!alwaysSearches && !used.toolCalls?.webSearch;
    const assumesTier = used.serviceTier === undefined && tierOf(serviceTier) !== undefined;
    const bill = tariff.bill({
      ...used,
      ...(assumesHour && { writtenForHour: used.written }),
      ...(assumesSearch && { toolCalls: { ...used.toolCalls, webSearch: 1 } }),
    });
    const isAssumed = used.by === 'estimate' || assumesHour || assumesSearch || assumesTier;
    const isEstimate = bill.isEstimate || isAssumed || used.isUncertain === true;
    const isCustom = tariff.listDate === undefined;
    if (isCustom) return { cost: bill.cost, isEstimate };
    return {
      cost: bill.cost + Math.round((used.fee ?? 0) * DOLLAR),
      isEstimate: isEstimate || this.mayDifferFromList(model, name, respondingModel ?? name),
      listDate: tariff.listDate,
    };
  }

  private mayDifferFromList(requested: string, listedName: string, responding: string): boolean {
    const family = listedName.replace(/^.*\/|-latest$/g, '').toLowerCase();
    const provider = this.providerOf(requested);
    return (
      // The requested alias or deployment resolved to a model that is not in the price list.
      !responding.toLowerCase().includes(family) ||
      provider?.router !== undefined ||
      this.markupOf(requested) > 1 ||
      isHostIn(provider?.surchargedHosts, hostOf(this.options.model.address))
    );
  }

  /** Returns the factor by which the gateway's charge may exceed the list price. */
  private markupOf(model: string): number {
    if (this.options.ownPrices) return 1;
    const router = isProprietaryModel(model) ? undefined : this.providerOf(model)?.router;
    const seen = this.knowledge.gateway?.markupOf(model) ?? 1;
    return Math.max(seen, router?.dearestHostFactor ?? 1);
  }

  /** Returns the provider at the request's address, or the router that the model's name reveals behind a proxy. */
  private providerOf(model: string): Provider | undefined {
    const { provider, address } = this.options.model;
    const router = PROVIDERS.find((one) => one.router?.ownModels.test(model));
    return router && provider === COMPATIBLE ? router : providerAtHost(hostOf(address));
  }

  private tariffOf(model: string, conditions: RateConditions): Tariff | undefined {
    const { ownPrices } = this.options;
    const entry = this.entryOf(model);
    // Custom prices are prices of tokens, so they do not apply to a response that reports only seconds or pages.
    const hasTokens = conditions.baseRates?.includes('input_mtok') ?? true;
    if (ownPrices && hasTokens) return ownTariff(ownPrices, entry, conditions);
    // Do not price OpenRouter's `:online` models from the base model's entry, which omits their web search fee.
    return entry && !model.endsWith(':online') ? listedTariff(entry, conditions) : undefined;
  }

  private entryOf(model: string): ListEntry | undefined {
    if (!this.entries.has(model)) {
      this.entries.set(model, findEntry(this.knowledge.lists, this.options.model, model));
    }
    return this.entries.get(model);
  }
}
