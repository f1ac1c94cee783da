import { firstIn } from '../../base/core/fields';
import { currentTime } from '../../base/core/time';
import { type Bill, type Billed, billOf, WRITE_FACTOR } from './bill';
import { bundledList, findEntry, type ListEntry } from './priceList';
import { listedRates, type RateConditions, type Rates, scaleTokenRates, tierOf } from './rates';

/** The token counts of one LLM request. */
export interface PricedTokens {
  /** All tokens of the prompt, including those that the provider read from its cache or wrote to it. */
  readonly input: number;
  readonly cached?: number | undefined;
  readonly written?: number | undefined;
  readonly output: number;
}

export interface PricedModel {
  /** The provider's OpenTelemetry name. */
  readonly provider: string;
  /** The base URL, which identifies the provider behind an OpenAI-compatible API. */
  readonly address?: string | undefined;
  /**
   * Model names to look up, in order: the name in the response, then the requested name, which may be a deployment
   * name.
   */
  readonly names: readonly (string | undefined)[];
}

/**
 * Custom prices entered by the user, in dollars per million tokens. If a request needs an optional price that is
 * missing, its cost is marked as an estimate.
 */
export interface OwnPrices {
  readonly input: number;
  /** The price of cached input. Defaults to `input`. */
  readonly cached?: number | undefined;
  /**
   * The price of cache writes with the provider's default TTL (usually five minutes). `writtenForHour` is for a
   * one-hour TTL.
   */
  readonly written?: number | undefined;
  readonly writtenForHour?: number | undefined;
  readonly output: number;
  /** Dollars per 1,000 web searches. */
  readonly webSearch?: number | undefined;
}

/** A model's prices for a particular service tier, prompt length and time. */
export interface Tariff {
  bill(used: Billed): Bill;
  /** Whether the model has a rate with this genai-prices key, such as `cache_write_mtok`. */
  has(key: string): boolean;
  readonly listDate?: string | undefined;
}

/** Builds a tariff from a price list entry. Returns undefined if the model lacks the base rates. */
export function listedTariff(entry: ListEntry, conditions: RateConditions): Tariff | undefined {
  const listed = listedRates(entry, conditions);
  if (!listed) return undefined;
  return {
    bill: (used) => estimatedIf(listed.isEstimate, billOf(used, listed.rates)),
    has: (key) => key in listed.rates,
    listDate: entry.listDate,
  };
}

/**
 * Builds a tariff from the user's custom prices, which apply to every service tier and prompt length.
 *
 * A missing price is derived from the ratios in the price list. For example, if cache writes are listed at twice the
 * input price, the tariff charges twice the user's input price for them.
 */
export function ownTariff(
  own: OwnPrices,
  entry: ListEntry | undefined,
  conditions: RateConditions,
): Tariff {
  const rates: Rates = {
    input_mtok: own.input,
    cache_read_mtok: own.cached,
    cache_write_mtok: own.written,
    cache_write_1h_mtok: own.writtenForHour,
    output_mtok: own.output,
    web_searches_kcount: own.webSearch,
  };
  const ratesFor = (input: number) =>
    entry && listedRates(entry, { at: conditions.at, input })?.rates;
  const listed = ratesFor(0) ?? {};
  const scaled = scaleTokenRates(listed, (key) => {
    const base = key.startsWith('output') ? 'output_mtok' : 'input_mtok';
    return (rates[base] ?? 0) / (listed[base] || Infinity);
  });
  const assumed = {
    ...(!entry && { cache_write_mtok: own.input * WRITE_FACTOR }),
    ...scaled,
    cache_read_mtok: own.input,
  };
  // Mark the cost as an estimate if the provider has special rates for this service tier or prompt length, because the
  // user's custom prices may not reflect them.
  const isSpecial =
    tierOf(conditions.serviceTier) !== undefined ||
    ratesFor(conditions.input)?.input_mtok !== listed.input_mtok;
  return {
    bill(used) {
      const bill = billOf(used, rates, assumed);
      return estimatedIf(isSpecial && bill.cost > 0, bill);
    },
    has: (key) => rates[key] !== undefined || key in listed,
  };
}

const estimatedIf = (isEstimate: boolean, bill: Bill): Bill =>
  isEstimate ? { ...bill, isEstimate } : bill;

/** Returns the cost at custom prices, in billionths of a dollar. */
export function costAt(prices: OwnPrices, { input, cached = 0, output }: PricedTokens): number {
  const tariff = ownTariff(prices, undefined, { input, at: currentTime() });
  return tariff.bill({ input, cached, output }).cost;
}

/**
 * Returns the cost at the bundled list's current standard prices, in billionths of a dollar, or undefined if the model
 * is not listed.
 */
export function listedCost(model: PricedModel, tokens: PricedTokens): number | undefined {
  const entry = firstIn(model.names, (name) =>
    name ? findEntry([bundledList], model, name) : undefined,
  );
  const tariff = entry && listedTariff(entry, { input: tokens.input, at: currentTime() });
  return tariff?.bill(tokens).cost;
}
