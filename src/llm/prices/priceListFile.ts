import { z } from 'zod/v4';

import { withinStack } from '../../base/core/depth';
import { ValidationError } from '../../base/core/errors';
import { type Fields, fieldsIn, listIn } from '../../base/core/fields';
import { jsonIn } from '../../base/core/json';
import { likelySpelling } from '../../base/core/validation';
import { notJson } from '../../base/messages/body';
import { listPattern } from './listPattern';
import type { ListedModel, ListedPrices, ListedProvider, Match } from './priceList';

export const PRICE_LIST_URL = 'https://genai-prices.pydantic.dev/v1/prices';

export const LITELLM_ADVICE =
  'Use the keys input_mtok and output_mtok, in dollars per million tokens: multiply prices per token by 1,000,000.';

export const invalidList = (
  source: string,
  problem: string,
  hint = `Use a price list like ${PRICE_LIST_URL}.`,
) => new ValidationError(source, problem, hint);

const pattern = z.string().refine((source) => {
  try {
    return Boolean(listPattern(source));
  } catch {
    return false;
  }
}, 'not a regular expression that RE2 supports');

const text = z.string().min(1);

// Strict, because a rule that lost its second condition would give its prices to other models too.
const match: z.ZodType<Match> = z.lazy(() =>
  z.union([
    z.strictObject({ equals: text }),
    z.strictObject({ starts_with: text }),
    z.strictObject({ ends_with: text }),
    z.strictObject({ contains: text }),
    z.strictObject({ regex: pattern }),
    z.strictObject({ or: z.array(match) }),
    z.strictObject({ and: z.array(match) }),
  ]),
);

const rate = z.number().min(0).max(1_000_000);
const tiered = z.object({
  base: rate,
  tiers: z.array(z.object({ start: z.int().min(0), price: rate })),
});
/** Every price key has a unit suffix, as in `input_mtok`. */
const prices = z.record(z.string().regex(/_/), z.union([rate, tiered]).nullable());

const timeOfDay = z
  .string()
  .refine((time) => /(Z|[+-]\d\d:\d\d)$/.test(time) && !isNaN(Date.parse(`1970-01-01T${time}`)));
const constraint = z.union([
  z.object({ start_date: z.iso.date() }),
  z.object({ start_time: timeOfDay, end_time: timeOfDay }),
]);
const conditional = z.object({ constraint: constraint.nullish(), prices });

const model = z.object({
  id: text,
  match,
  prices: z.union([prices, z.array(conditional).min(1)]),
  price_variants: z.array(conditional.extend({ when: z.record(z.string(), z.string()) })).nullish(),
});

const provider = z.object({
  id: text,
  api_pattern: pattern.min(1),
  provider_match: match.nullish(),
  model_match: match.nullish(),
  fallback_model_providers: z.array(text).nullish(),
  models: z.array(model),
});

/**
 * Parses a genai-prices `data.json`, dropping the fields that are not needed for pricing. It checks only the form, and
 * must keep accepting every list that an earlier release has stored. `reviewPriceList` checks a new list's content.
 *
 * @param source the list's name in error messages
 * @throws ValidationError naming the first invalid entry
 */
export function parsePriceList(json: string, source: string): ListedProvider[] {
  const data = jsonIn(json);
  if (data === undefined) throw invalidList(source, notJson(json));
  if (!Array.isArray(data)) {
    const hint = json.includes('"input_cost_per_token"')
      ? `This is LiteLLM's format. Use a price list like ${PRICE_LIST_URL}.`
      : undefined;
    throw invalidList(source, 'is not a list of providers', hint);
  }
  const parsed = withinStack(source, () => z.array(provider).safeParse(data));
  if (!parsed.success) throw invalidAt(data, deepestPath(parsed.error.issues), source);
  if (parsed.data.every(({ models }) => models.length === 0)) {
    throw invalidList(source, 'has no models');
  }
  return parsed.data;
}

/** Returns the path of the first invalid value. Of a union's alternatives, the one that fits furthest was meant. */
function deepestPath([issue]: readonly z.core.$ZodIssue[]): PropertyKey[] {
  const alternatives = issue?.code === 'invalid_union' ? issue.errors.map(deepestPath) : [];
  const [deepest = [], next] = alternatives.sort((one, other) => other.length - one.length);
  return [...(issue?.path ?? []), ...(next?.length === deepest.length ? [] : deepest)];
}

/** Names the invalid value with IDs instead of array indexes: `openai > models > gpt-5 > prices > input_mtok`. */
function invalidAt(data: unknown, path: readonly PropertyKey[], source: string): ValidationError {
  let value = data;
  const names = path.map((step) => {
    const id = typeof step === 'number' ? listIn(value)[step]?.id : undefined;
    value = fieldsIn(value)[String(step)];
    return typeof id === 'string' ? id : String(step);
  });
  const problem = `has a missing or invalid value at ${names.join(' > ')}`;
  return invalidList(source, problem, hintFor(names, value));
}

function hintFor(names: readonly string[], value: unknown): string | undefined {
  if (names.some((name) => name.endsWith('match'))) {
    return 'A match has exactly one of the keys equals, starts_with, ends_with, contains, regex (in the syntax of RE2), or, and.';
  }
  if (!names.includes('prices') || names.includes('constraint')) return undefined;
  return typeof value === 'string'
    ? 'Write the price as a number, without quotes.'
    : 'Enter prices such as { "input_mtok": 1.25, "output_mtok": 10 }, in dollars per million tokens.';
}

/**
 * Returns a warning for each field that `parsePriceList` drops although it resembles a known field, or is part of a
 * constraint. Other unknown fields are normal, because genai-prices also has names, comments and context windows.
 */
export function misspeltFields(json: string): string[] {
  const check = (entry: Fields, { shape }: z.ZodObject, where: string) =>
    Object.keys(entry).flatMap((field) => {
      const missing = Object.keys(shape).filter((name) => !(name in entry));
      const meant = field in shape ? undefined : likelySpelling(field, missing);
      return meant ? [`The field "${field}" of ${where} is ignored. Did you mean "${meant}"?`] : [];
    });
  const checkConstraint = ({ constraint: given }: Fields, where: string) =>
    Object.keys(fieldsIn(given))
      // In genai-prices, `type` only repeats which fields the constraint has.
      .filter((field) => field !== 'type' && !(field in constraint.parse(given)))
      .map((field) => `The field "${field}" in a constraint of ${where} is ignored.`);
  return listIn(JSON.parse(json)).flatMap((one) => [
    ...check(one, provider, String(one.id)),
    ...listIn(one.models).flatMap((entry) => {
      const where = `${String(one.id)} ${String(entry.id)}`;
      const conditions = [...listIn(entry.prices), ...listIn(entry.price_variants)];
      return [
        ...check(entry, model, where),
        ...conditions.flatMap((each) => check(each, conditional, where)),
        ...conditions.flatMap((each) => checkConstraint(each, where)),
      ];
    }),
  ]);
}

/** Returns all of a model's sets of prices: the standard prices, those of other dates, and those of service tiers. */
export function pricesOf({ prices: own, price_variants: variants }: ListedModel): ListedPrices[] {
  const conditions = [...(Array.isArray(own) ? own : [{ prices: own }]), ...(variants ?? [])];
  return conditions.map((each) => each.prices);
}
