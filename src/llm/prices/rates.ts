import { DAY_MS } from '../../base/core/time';
import type { ConditionalPrices, ListedModel, ListedPrices, ListEntry } from './priceList';

/** Prices in dollars, keyed as in genai-prices: `_mtok` keys are per million tokens, `_kcount` keys per 1,000 calls. */
export type Rates = Readonly<Record<string, number | undefined>>;

/** The rates that apply to one request. */
export interface AppliedRates {
  readonly rates: Rates;
  readonly isEstimate: boolean;
}

/** The properties of a request that determine which of a model's rates apply. */
export interface RateConditions {
  /** The number of prompt tokens. */
  readonly input: number;
  readonly serviceTier?: string | undefined;
  /** The time of the request, as Unix time in ms. */
  readonly at: number;
  /** The model must have one of these rates. Defaults to the rate of input tokens. */
  readonly baseRates?: readonly string[];
}

/** Normalises a service tier's name. Returns undefined for the standard tier. */
export function tierOf(name = ''): string | undefined {
  const tier = name.toLowerCase().replace(/^on_demand_?/, '');
  return ['', 'auto', 'default', 'standard', 'standard_only'].includes(tier) ? undefined : tier;
}

/**
 * Returns the price multiplier assumed for a tier that has no listed price. Published multipliers range from 1.25 to 2.5
 * for priority and fast tiers, and from 3 to 6 for `ultrafast`.
 */
const assumedFactor = (tier: string): number =>
  tier === 'ultrafast' ? 6 : /^(priority|fast)/.test(tier) ? 2 : 1;

/**
 * If a model has any of these rates, its cost is marked as an estimate. The price list or the reported usage lacks the
 * details for an exact cost. For example, Perplexity has several per-request fees, but only the highest is listed.
 */
const INEXACT_KEYS = ['requests_kcount', 'output_reasoning_mtok', 'output_citation_mtok'];

/** @returns undefined for a model that has none of the `baseRates` */
export function listedRates(
  { model, isGuess, isBorrowed }: ListEntry,
  { input, serviceTier, at, baseRates = ['input_mtok'] }: RateConditions,
): AppliedRates | undefined {
  const standard = standardRates(model, at, input);
  if (standard === FREE) return { rates: standard, isEstimate: isGuess };
  if (!baseRates.some((key) => key in standard)) return undefined;
  const isEstimate = isGuess || INEXACT_KEYS.some((key) => key in standard);
  const tier = tierOf(serviceTier);
  if (tier === undefined) return { rates: standard, isEstimate };
  // The list has Anthropic's fast mode under `speed`.
  const variants = (model.price_variants ?? []).filter(
    (each) =>
      (each.when.service_tier ?? each.when.speed) === tier &&
      Object.keys(each.when).length === 1 &&
      holds(each, at),
  );
  if (variants.length === 0) {
    return { rates: scaleTokenRates(standard, () => assumedFactor(tier)), isEstimate: true };
  }
  // If several variants define the same rate, the first variant wins.
  const rates = variants.reduceRight<Rates>(
    (all, { prices }) => ({ ...all, ...ratesAt(prices, input) }),
    standard,
  );
  return { rates, isEstimate: isEstimate || isBorrowed };
}

/** Scales per-token rates and leaves per-call fees unchanged. */
export function scaleTokenRates(rates: Rates, factorOf: (key: string) => number): Rates {
  const scaled = Object.entries(rates).map(
    ([key, rate]) => [key, rate && key.endsWith('_mtok') ? rate * factorOf(key) : rate] as const,
  );
  return Object.fromEntries(scaled);
}

const FREE: Rates = { input_mtok: 0, output_mtok: 0 };

/** Returns the rates of the standard tier for a prompt of `input` tokens. A list marks a free model with empty prices. */
export function standardRates(model: ListedModel, at: number, input = 0): Rates {
  const prices = standardPrices(model, at);
  return Object.keys(prices).length === 0 ? FREE : ratesAt(prices, input);
}

function standardPrices({ prices }: ListedModel, at: number): ListedPrices {
  if (!Array.isArray(prices)) return prices;
  return (prices.findLast((each) => holds(each, at)) ?? prices[0])?.prices ?? {};
}

function holds({ constraint }: ConditionalPrices, at: number): boolean {
  if (!constraint) return true;
  if ('start_date' in constraint) return at >= Date.parse(constraint.start_date);
  const sinceStart = (time: number) => {
    const ms = (time - Date.parse(`1970-01-01T${constraint.start_time}`)) % DAY_MS;
    return ms < 0 ? ms + DAY_MS : ms;
  };
  return sinceStart(at) < sinceStart(Date.parse(`1970-01-01T${constraint.end_time}`));
}

/**
 * Returns the rates for a prompt of `input` tokens. Some prices change once the prompt exceeds a certain length. The
 * new price then applies to all of the request's tokens.
 */
function ratesAt(prices: ListedPrices, input: number): Rates {
  const rates = Object.entries(prices).flatMap(([key, price]) => {
    if (price == null) return [];
    if (typeof price === 'number') return [[key, price] as const];
    const reached = price.tiers.filter(({ start }) => input > start);
    const [highest] = reached.sort((one, other) => other.start - one.start);
    return [[key, highest?.price ?? price.base] as const];
  });
  return Object.fromEntries(rates);
}
