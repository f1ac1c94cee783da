import { isDeepStrictEqual } from 'node:util';

import { currentTime } from '../../base/core/time';
import { likelySpelling, spellingsOf } from '../../base/core/validation';
import { PROVIDERS } from '../providers/table';
import { RATE_KEYS } from './bill';
import { type ListedModel, type ListedProvider, type Match, remainderAfter } from './priceList';
import { invalidList, LITELLM_ADVICE, pricesOf } from './priceListFile';
import { standardRates } from './rates';

/*
 * Checks a well-formed price list for mistakes before it is stored. A certain mistake is an error. Anything that a
 * newer list of genai-prices could also contain, such as a new key or provider, is only a warning.
 */

export interface Review {
  /** One line for each model whose prices differ from the bundled list. */
  readonly changes: readonly string[];
  readonly warnings: readonly string[];
}

/**
 * @param source the list's name in error messages
 * @throws ValidationError for the first certain mistake
 */
export function reviewPriceList(
  providers: readonly ListedProvider[],
  bundled: readonly ListedProvider[],
  source: string,
): Review {
  const bundledKeys = bundled.flatMap(({ models }) => models.flatMap(keysOf));
  const knownKeys = [...new Set([...RATE_KEYS, ...bundledKeys])];
  const changes: string[] = [];
  const warnings: string[] = [];
  /** The models that have each unknown key. A new key of genai-prices may appear in hundreds of them. */
  const unknownKeys = new Map<string, string[]>();

  for (const [at, provider] of providers.entries()) {
    warnings.push(...reviewProvider(provider, providers.slice(0, at), bundled, source));
    const bundledModels = bundled.find(({ id }) => id === provider.id)?.models ?? [];
    for (const [index, model] of provider.models.entries()) {
      const before = bundledModels.find(({ id }) => id === model.id);
      const name = `${provider.id} ${model.id}`;
      checkPrices(model, name, knownKeys, source);
      for (const key of keysOf(model).filter((one) => !knownKeys.includes(one))) {
        unknownKeys.set(key, [...(unknownKeys.get(key) ?? []), name]);
      }
      const why = whyUnused(model, provider.models.slice(0, index));
      if (why) warnings.push(`${name} is never used, because ${why}.`);
      else if (!hasSamePrices(model, before)) changes.push(`${name}: ${describe(model, before)}`);
    }
  }
  for (const [key, [first, ...others]] of unknownKeys) {
    const where = others.length > 0 ? `${first} and ${others.length} more` : first;
    const meant = likelySpelling(key, knownKeys);
    const question = meant ? ` Did you mean "${meant}"?` : '';
    warnings.push(`The unknown price "${key}" of ${where} is ignored.${question}`);
  }
  return { changes, warnings };
}

const keysOf = (model: ListedModel): string[] => [
  ...new Set(pricesOf(model).flatMap((prices) => Object.keys(prices))),
];

/** @throws ValidationError if a price is null, has LiteLLM's format, or is a misspelt input or output price */
function checkPrices(model: ListedModel, name: string, known: string[], source: string): void {
  for (const prices of pricesOf(model)) {
    const missing = ['input_mtok', 'output_mtok'].filter((key) => !(key in prices));
    for (const [key, price] of Object.entries(prices)) {
      const refuse = (problem: string, hint: string) =>
        invalidList(source, `${problem} "${key}" for ${name}`, hint);
      if (key.includes('cost_per')) throw refuse("has LiteLLM's key", LITELLM_ADVICE);
      if (price === null) {
        throw refuse(
          'has null as the price',
          'Enter the price, or 0 if it is free, or remove the key.',
        );
      }
      const meant = known.includes(key) ? undefined : likelySpelling(key, missing);
      if (meant) throw refuse('has the unknown price', `Did you mean "${meant}"?`);
    }
  }
}

/** Matches the start of a pattern that can match at the start of a URL. */
const FROM_SCHEME = /^\^?(?:http|[(.[\\])/;

/** The providers whose requests carry their name, which a list may therefore use as their ID. */
const NAMES = PROVIDERS.filter(
  (one) =>
    one.namesCompatibleRequests ??
    one.langChainTypes ??
    one.clientCredential ??
    one.proprietaryPaths,
).map(({ name }) => name);

/** @throws ValidationError if the ID is a known ID in another case */
function reviewProvider(
  { id, api_pattern: pattern, provider_match: alias }: ListedProvider,
  earlier: readonly ListedProvider[],
  bundled: readonly ListedProvider[],
  source: string,
): string[] {
  if (earlier.some((one) => one.id === id)) {
    return [`The provider "${id}" is listed twice, and only its first entry is found by that ID.`];
  }
  const ids = [...NAMES, ...bundled.map((one) => one.id)];
  if (ids.includes(id)) return [];
  const spelling = spellingsOf(ids)(id);
  // The IDs of genai-prices are in lower case, so this cannot be one of its new providers.
  if (spelling && id !== id.toLowerCase()) {
    throw invalidList(source, `has the unknown provider "${id}"`, `Write it as "${spelling}".`);
  }
  if (!alias && !FROM_SCHEME.test(pattern)) {
    return [
      `The provider "${id}" is never used, because its api_pattern does not match from the start of a URL, such as "https://".`,
    ];
  }
  const meant = spelling ?? likelySpelling(id, ids);
  return [
    `The provider "${id}" is unknown, so its prices apply only to OpenAI-compatible servers whose URL matches its api_pattern.${meant ? ` Did you mean "${meant}"?` : ''}`,
  ];
}

/** Returns the reason why no model name can reach this entry, if there is one. */
function whyUnused({ match }: ListedModel, earlier: readonly ListedModel[]): string | undefined {
  if (!canMatch(match)) {
    return 'its match fits no name: names are compared in lower case, without outer spaces or "models/"';
  }
  const names = samplesOf(match);
  const takenBy = names?.map((name) =>
    earlier.find((one) => remainderAfter(one.match, name) !== undefined),
  );
  return takenBy?.every(Boolean) ? `the earlier entry ${takenBy[0]?.id} matches first` : undefined;
}

function canMatch(match: Match): boolean {
  if ('or' in match) return match.or.some(canMatch);
  if ('and' in match) return match.and.length > 0 && match.and.every(canMatch);
  if ('regex' in match) {
    // A capital letter outside escapes and character classes must occur in the name, unless there is an alternative.
    const literal = match.regex.replace(/\\.|\[[^[\]]*\]/g, '');
    return !/[A-Z]/.test(literal) || /[|?*]/.test(literal);
  }
  const start = 'equals' in match ? match.equals : 'starts_with' in match ? match.starts_with : '';
  return !/^(?:\s|models\/)/.test(start) && !('equals' in match && start !== start.trim());
}

/** Stands for any text. A rule that matches a sample with it matches whatever text takes its place. */
const ANY = '\u0001';

/** Returns names that represent all the names that a rule matches, or undefined if the rule is too complex. */
function samplesOf(match: Match): string[] | undefined {
  if ('equals' in match) return [match.equals.toLowerCase()];
  if ('starts_with' in match) return [match.starts_with.toLowerCase() + ANY];
  if ('ends_with' in match) return [ANY + match.ends_with.toLowerCase()];
  if ('contains' in match) return [ANY + match.contains.toLowerCase() + ANY];
  const samples = 'or' in match ? match.or.map(samplesOf) : [undefined];
  return samples.every((each) => each !== undefined) ? samples.flat() : undefined;
}

const hasSamePrices = (model: ListedModel, before: ListedModel | undefined): boolean =>
  isDeepStrictEqual([model.prices, model.price_variants], [before?.prices, before?.price_variants]);

/** Lists the standard rates that apply today, and those of the bundled entry where they differ. */
function describe(model: ListedModel, before: ListedModel | undefined): string {
  const at = currentTime();
  const [rates, old] = [standardRates(model, at), before && standardRates(before, at)];
  const dollars = (rate: number | undefined) => (rate === undefined ? 'none' : `$${rate}`);
  const parts = Object.keys({ ...rates, ...old }).map((key) => {
    const was = old && old[key] !== rates[key] ? ` (was ${dollars(old[key])})` : '';
    return `${key} ${dollars(rates[key])}${was}`;
  });
  if (!old) return `${parts.join(', ')} (new)`;
  const note = isDeepStrictEqual(rates, old)
    ? ' (only other tiers, times or prompt lengths differ)'
    : '';
  return parts.join(', ') + note;
}
