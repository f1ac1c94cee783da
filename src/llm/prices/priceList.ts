import type * as GenaiPrices from '@pydantic/genai-prices';

import { fieldsIn, firstIn } from '../../base/core/fields';
import { getOrInsert, setNewest } from '../../base/core/maps';
import {
  COMPATIBLE,
  hostOf,
  providerAtHost,
  providerNamed,
  providerOfPriceListId,
} from '../providers/lookup';
import { listPattern } from './listPattern';

/*
 * Looks up models in price lists that use the genai-prices format. That library only supplies the bundled data. Its
 * cost calculation is not used, because it supports a single global list and substitutes missing prices silently.
 */

/** The bundled version of genai-prices and its publication date. Update both together. */
export const BUNDLED = { version: '0.4.3', date: '2027-01-07' } as const;

export type Match = GenaiPrices.MatchLogic;

/** A flat price, or tiered prices that depend on the prompt's length. */
export type ListedPrice =
  | number
  | {
      readonly base: number;
      readonly tiers: readonly { readonly start: number; readonly price: number }[];
    };

/** A model's prices, keyed by rate names such as `input_mtok`. */
export type ListedPrices = Readonly<Record<string, ListedPrice | null | undefined>>;

export interface ConditionalPrices {
  readonly constraint?:
    | { readonly start_date: string }
    | { readonly start_time: string; readonly end_time: string }
    | null
    | undefined;
  readonly prices: ListedPrices;
}

export interface ListedModel {
  readonly id: string;
  readonly match: Match;
  /** If this is an array, the last entry whose constraint is met applies. */
  readonly prices: ListedPrices | ConditionalPrices[];
  readonly price_variants?:
    | readonly (ConditionalPrices & { readonly when: Readonly<Record<string, string>> })[]
    | null
    | undefined;
}

export interface ListedProvider {
  readonly id: string;
  readonly api_pattern: string;
  readonly provider_match?: Match | null | undefined;
  readonly model_match?: Match | null | undefined;
  readonly fallback_model_providers?: readonly string[] | null | undefined;
  readonly models: readonly ListedModel[];
}

export interface PriceList {
  /** The list's date, such as `2026-10-15`. */
  readonly date: string;
  findProvider(by: GenaiPrices.ProviderFindOptions): ListedProvider | undefined;
}

// Load the library lazily, because loading takes 80 ms (measured) and some processes never need prices.
// eslint-disable-next-line @typescript-eslint/no-require-imports
const library = () => require('@pydantic/genai-prices') as typeof GenaiPrices;

export const bundledList: PriceList = {
  date: BUNDLED.date,
  findProvider: (by) => library().findProvider(by),
};

export async function bundledProviders(): Promise<readonly ListedProvider[]> {
  return (await library().waitForUpdate()) ?? [];
}

export function priceListOf(date: string, providers: readonly ListedProvider[]): PriceList {
  const matches = (match: Match | null | undefined, name: string) =>
    match != null && remainderAfter(match, name) !== undefined;
  return {
    date,
    findProvider({ providerId, providerApiUrl: url, modelId = '' }) {
      if (providerId !== undefined) {
        return (
          providers.find(({ id }) => id === providerId) ??
          providers.find((each) => matches(each.provider_match, providerId))
        );
      }
      return url === undefined
        ? providers.find((each) => matches(each.model_match, modelId))
        : providers.find((each) => listPattern(each.api_pattern)(url)?.start === 0);
    },
  };
}

/** The result of looking up a model in a price list. */
export interface ListEntry {
  readonly model: ListedModel;
  readonly listDate: string;
  /** Whether the model name matched only partially. The entry may then be for an older model with a similar name. */
  readonly isGuess: boolean;
  /**
   * Whether the prices were taken from the model's vendor, because the list has none for the provider that hosts the
   * model.
   */
  readonly isBorrowed: boolean;
}

/** The provider and base URL to which LLM requests are sent. */
export interface Endpoint {
  /** The provider's OpenTelemetry name. */
  readonly provider: string;
  readonly address?: string | undefined;
}

const PROPRIETARY =
  /^(gpt-(?!oss)|o\d|text-embedding-(3|ada)|claude-|gemini-|grok-|deepseek-(chat|reasoner)$)/;

/** Strips the vendor prefix that gateways add to model names, as in `openai/gpt-5`. */
const withoutMaker = (name: string) => name.slice(name.lastIndexOf('/') + 1);

/** Whether a model is proprietary. Only its vendor serves it, so its price is the same behind any gateway. */
export const isProprietaryModel = (name: string): boolean =>
  PROPRIETARY.test(withoutMaker(name.toLowerCase()));

/**
 * Looks up a model in the price lists.
 *
 * @param lists in order of precedence. An exact match in a later list beats a partial match in an earlier list
 */
export function findEntry(
  lists: readonly PriceList[],
  endpoint: Endpoint,
  modelName: string,
): ListEntry | undefined {
  const name = modelName.toLowerCase().trim();
  const entries = lists.flatMap((list) => knownEntryIn(list, endpoint, name) ?? []);
  return entries.find(({ isGuess }) => !isGuess) ?? entries[0];
}

/** Memoises lookups, because each one tests hundreds of patterns and price lists are immutable. */
const knownEntries = new WeakMap<PriceList, Map<string, ListEntry | undefined>>();
const MAX_KNOWN_ENTRIES = 1000;

function knownEntryIn(list: PriceList, endpoint: Endpoint, name: string): ListEntry | undefined {
  const known = getOrInsert(knownEntries, list, () => new Map());
  const key = JSON.stringify([endpoint.provider, endpoint.address, name]);
  if (known.has(key)) return known.get(key);
  return setNewest(known, key, entryIn(list, endpoint, name), MAX_KNOWN_ENTRIES);
}

function entryIn(list: PriceList, endpoint: Endpoint, name: string): ListEntry | undefined {
  const listed = listedProviderOf(list, endpoint);
  const host = providerAtHost(hostOf(endpoint.address));
  if (listed) {
    const names = spellings(name, host?.omittedSuffixes);
    const entry = firstIn(names, (each) => entryOf(list, listed, each));
    const isVertex = (host?.name ?? endpoint.provider) === 'gcp.vertex_ai';
    return entry && isVertex ? { ...entry, model: withoutRerouting(entry.model) } : entry;
  }
  if (endpoint.provider !== COMPATIBLE || !isProprietaryModel(name)) return undefined;
  const maker = makerOf(list, withoutMaker(name));
  return maker && entryOf(list, maker, withoutMaker(name));
}

/**
 * Since December 2026, the Gemini API serves two models with their successors, and the list has the successors' prices
 * from then on. Vertex AI shares these entries, but keeps the earlier prices (see the list's `price_comments`).
 */
function withoutRerouting(model: ListedModel): ListedModel {
  const { id, prices } = model;
  if (!/^gemini-2\.5-(pro|flash)$/.test(id) || !Array.isArray(prices)) return model;
  const at = prices.findIndex((each) => fieldsIn(each.constraint).start_date === '2026-12-01');
  return at > 0 ? { ...model, prices: prices.slice(0, at) } : model;
}

/** Returns the provider whose prices apply at an endpoint. */
export function listedProviderOf(
  list: PriceList,
  { provider, address }: Endpoint,
): ListedProvider | undefined {
  if (provider !== COMPATIBLE) return listedAs(list, provider);
  if (!address) return undefined;
  // The list's URL patterns miss some of a provider's hosts.
  const providerId = providerAtHost(hostOf(address))?.priceList;
  const atAddress = list.findProvider({ providerApiUrl: address });
  return atAddress ?? (providerId ? list.findProvider({ providerId }) : undefined);
}

/** Finds a provider by its name, which a user's list may use as the ID or match, or else by its price list ID. */
function listedAs(list: PriceList, name: string): ListedProvider | undefined {
  const named = list.findProvider({ providerId: name });
  const id = providerNamed(name)?.priceList;
  // The match of a known provider can fit the name of another: OpenAI's fits `azure.ai.openai`.
  const isCustom = named && !providerOfPriceListId(named.id);
  return isCustom || !id ? named : list.findProvider({ providerId: id });
}

/**
 * Finds a model's vendor. OpenAI's embedding models are a special case, because the list does not map them to OpenAI.
 */
const makerOf = (list: PriceList, modelId: string): ListedProvider | undefined =>
  list.findProvider(
    /^text-embedding-(3|ada)/.test(modelId) ? { providerId: 'openai' } : { modelId },
  );

/**
 * Resolves a user-entered model and provider to an endpoint for price lookups.
 *
 * @param provider any common spelling of the provider's name. Defaults to the model's vendor
 */
export function endpointNamed(model: string, provider = ''): Endpoint {
  const name = withoutModelsPrefix(model.toLowerCase());
  const given = provider.toLowerCase().replaceAll(' ', '');
  const listed = given
    ? bundledList.findProvider({ providerId: given })
    : !name.includes('/') && makerOf(bundledList, name);
  if (listed) {
    return { provider: providerOfPriceListId(listed.id)?.name ?? listed.id };
  }
  return { provider: isProprietaryModel(name) ? COMPATIBLE : given || 'unknown' };
}

/** Removes the `models/` prefix that Gemini's API adds to model names. */
export const withoutModelsPrefix = (model: string): string => model.replace(/^models\//, '');

/**
 * Returns the names to look up. Mistral's API accepts some names without the `-latest` suffix that the price list uses.
 */
function spellings(name: string, suffixes: readonly string[] = []): string[] {
  const plain = withoutModelsPrefix(name);
  return ['', '-latest', ...suffixes].map((suffix) => plain + suffix);
}

/** Matches name suffixes that still denote the same model: dates, revisions and release stages. */
const SAME_MODEL = /^(?:[-@:_]?(?:\d{2,}(?!\d)|latest|preview|exp|v\d(?::\d)?))*$/;

function entryOf(list: PriceList, provider: ListedProvider, name: string): ListEntry | undefined {
  const makers = (provider.fallback_model_providers ?? []).flatMap(
    (providerId) => list.findProvider({ providerId }) ?? [],
  );
  const withDashedDate = name.replace(/-(20\d\d)(\d\d)(\d\d)(?=[-:]|$)/, '-$1-$2-$3');
  return firstIn([...new Set([name, withDashedDate])], (spelling) =>
    firstIn([provider, ...makers], (owner) =>
      firstIn(owner.models, (model) => {
        const remainder = remainderAfter(model.match, spelling);
        if (remainder === undefined) return undefined;
        // A fine-tuned model (`ft:`) counts as an exact match, although its name ends with an owner and an ID.
        const isSame =
          SAME_MODEL.test(remainder) ||
          spelling.startsWith('ft:') ||
          spelling.endsWith(model.id.toLowerCase());
        return { model, listDate: list.date, isGuess: !isSame, isBorrowed: owner !== provider };
      }),
    ),
  );
}

/**
 * Returns the rest of a lower-case `name` after the part that the rule matches, or undefined if the rule does not
 * match.
 */
export function remainderAfter(match: Match, name: string): string | undefined {
  if ('equals' in match) return name === match.equals.toLowerCase() ? '' : undefined;
  if ('ends_with' in match) return name.endsWith(match.ends_with.toLowerCase()) ? '' : undefined;
  if ('or' in match || 'and' in match) {
    const rules = 'or' in match ? match.or : match.and;
    const remainders = rules.flatMap((rule) => remainderAfter(rule, name) ?? []);
    if ('and' in match && remainders.length < rules.length) return undefined;
    return remainders.sort((one, other) => one.length - other.length)[0];
  }
  if ('regex' in match) {
    const found = listPattern(match.regex)(name);
    return found && name.slice(found.end);
  }
  const part = ('contains' in match ? match.contains : match.starts_with).toLowerCase();
  const at = name.indexOf(part);
  return at === 0 || (at > 0 && 'contains' in match) ? name.slice(at + part.length) : undefined;
}
