import type * as GenaiPrices from '@pydantic/genai-prices';

import { firstIn } from './fields';
import { listPattern } from './listPattern';

/*
 * Price lists in the format of genai-prices. The library supplies the bundled data only: its own calculation uses one
 * global list, and does not tell when it has substituted a price.
 */

/** Update both together. The date is the day on which the version was published. */
export const BUNDLED = { version: '0.1.13', date: '2026-10-15' } as const;

export type Match = GenaiPrices.MatchLogic;

/** A price, or prices by the length of the prompt. */
export type ListedPrice =
  | number
  | {
      readonly base: number;
      readonly tiers: readonly { readonly start: number; readonly price: number }[];
    };

/** By keys such as `input_mtok`. */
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
  /** In a list, the last prices whose constraint holds apply. */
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
  /** Such as `2026-10-15`. */
  readonly date: string;
  findProvider(by: GenaiPrices.ProviderFindOptions): ListedProvider | undefined;
}

// Loading takes 80 ms (measured), which only processes that price requests should pay.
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

/** A model that a list has prices for. */
export interface ListEntry {
  readonly model: ListedModel;
  readonly listDate: string;
  /** The name only resembles the entry, as that of a successor does. */
  readonly isGuess: boolean;
  /** The entry is that of the model's maker, while another provider serves the model. */
  readonly isBorrowed: boolean;
}

/** Where requests go. */
export interface Endpoint {
  /** Its name in OpenTelemetry. */
  readonly provider: string;
  readonly address?: string | undefined;
}

/** The providers whose names differ in price lists. */
const PROVIDERS: Readonly<Record<string, string>> = { 'azure.ai.openai': 'azure', x_ai: 'x-ai' };

const CLOSED =
  /^(gpt-(?!oss)|o\d|text-embedding-(3|ada)|claude-|gemini-|grok-|deepseek-(chat|reasoner)$)/;

/** Gateways put the maker before the name. */
const withoutMaker = (name: string) => name.slice(name.lastIndexOf('/') + 1);

/** Whether only its maker offers a model, so that it costs the same behind any gateway. */
export const isClosedModel = (name: string): boolean =>
  CLOSED.test(withoutMaker(name.toLowerCase()));

/** @param lists in the order in which they apply. A later list wins only with a better match */
export function findEntry(
  lists: readonly PriceList[],
  endpoint: Endpoint,
  modelName: string,
): ListEntry | undefined {
  const name = modelName.toLowerCase().trim();
  const entries = lists.flatMap((list) => knownEntryIn(list, endpoint, name) ?? []);
  return entries.find(({ isGuess }) => !isGuess) ?? entries[0];
}

/** A search matches hundreds of patterns, and a list never changes. */
const knownEntries = new WeakMap<PriceList, Map<string, ListEntry | undefined>>();
const MAX_KNOWN_ENTRIES = 1000;

function knownEntryIn(list: PriceList, endpoint: Endpoint, name: string): ListEntry | undefined {
  const known = knownEntries.get(list) ?? new Map<string, ListEntry | undefined>();
  knownEntries.set(list, known);
  const key = JSON.stringify([endpoint.provider, endpoint.address, name]);
  if (known.has(key)) return known.get(key);
  if (known.size >= MAX_KNOWN_ENTRIES) known.clear();
  const entry = entryIn(list, endpoint, name);
  known.set(key, entry);
  return entry;
}

function entryIn(list: PriceList, endpoint: Endpoint, name: string): ListEntry | undefined {
  const { provider, address } = endpoint;
  const isGateway = provider === 'openai_compatible';
  const known = isGateway
    ? address && list.findProvider({ providerApiUrl: address })
    : list.findProvider({ providerId: PROVIDERS[provider] ?? provider });
  if (known) return firstIn(spellings(name), (each) => entryOf(list, known, each));
  if (!isGateway || !isClosedModel(name)) return undefined;
  const maker = makerOf(list, withoutMaker(name));
  return maker && entryOf(list, maker, withoutMaker(name));
}

/** The list does not know OpenAI by the names of its embedding models. */
const makerOf = (list: PriceList, modelId: string): ListedProvider | undefined =>
  list.findProvider(
    /^text-embedding-(3|ada)/.test(modelId) ? { providerId: 'openai' } : { modelId },
  );

/** The names in OpenTelemetry of the providers that have another one in price lists. */
const TRACED: Readonly<Record<string, string>> = {
  aws: 'aws.bedrock',
  azure: 'azure.ai.openai',
  google: 'gcp.gemini',
  mistral: 'mistral_ai',
  'x-ai': 'x_ai',
};

/**
 * The endpoint of a model that a user names.
 *
 * @param provider in any usual spelling. By default the maker of the model
 */
export function endpointNamed(model: string, provider = ''): Endpoint {
  const name = withoutModelsPrefix(model.toLowerCase());
  const given = provider.toLowerCase().replaceAll(' ', '');
  const listed = given
    ? bundledList.findProvider({ providerId: given })
    : !name.includes('/') && makerOf(bundledList, name);
  if (listed) return { provider: TRACED[listed.id] ?? listed.id };
  return { provider: isClosedModel(name) ? 'openai_compatible' : given || 'unknown' };
}

/** Gemini's API names its models `models/<name>`. */
export const withoutModelsPrefix = (model: string): string => model.replace(/^models\//, '');

/** Mistral's API accepts some names without the suffix that they have in the price list. */
function spellings(name: string): string[] {
  const plain = withoutModelsPrefix(name);
  return [plain, `${plain}-latest`];
}

/** What may follow the name of a model without making it another model: dates, revisions and release stages. */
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
        // The name of a fine-tuned model ends with its owner and ID.
        const isSame =
          SAME_MODEL.test(remainder) ||
          spelling.startsWith('ft:') ||
          spelling.endsWith(model.id.toLowerCase());
        return { model, listDate: list.date, isGuess: !isSame, isBorrowed: owner !== provider };
      }),
    ),
  );
}

/** What follows the part of a lower-case name that a rule matches. Undefined if the rule does not match. */
function remainderAfter(match: Match, name: string): string | undefined {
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
