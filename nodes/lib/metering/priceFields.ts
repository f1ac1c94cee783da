import type { ISupplyDataFunctions } from 'n8n-workflow';

import { fieldsIn, type OwnPrices, readDollars, ValidationError } from '../../../src/internal';
import { field } from '../forms/fields';
import { dollarsField, requireValue } from '../forms/dollars';
import { behaviourOf } from '../forms/versions';

/** Defines a token price field. It defaults to empty rather than 0, because 0 is a valid price. */
const tokenPrice = (label: string, description: string) =>
  dollarsField(label, description, null, 'USD per 1M Tokens');

export const priceFields = {
  input: tokenPrice('Input Price', 'Price of prompt tokens'),
  output: tokenPrice('Output Price', 'Price of response tokens, including reasoning'),
  cachedInput: tokenPrice(
    'Cached Input Price',
    "Price of input tokens read from the provider's cache. If not set, they are estimated at Input Price.",
  ),
  cacheWrite: tokenPrice(
    'Cache Write Price',
    "Price of input tokens written to the provider's cache with the default TTL. If not set, it is estimated from Input Price and the usual surcharge.",
  ),
  cacheWriteHour: tokenPrice(
    '1-Hour Cache Write Price',
    "Price of input tokens written to the provider's cache for one hour. If not set, it is estimated from Input Price and the usual surcharge.",
  ),
  webSearch: dollarsField(
    'Web Search Price',
    "Price of the provider's web searches. If not set, they are estimated at the published price.",
    null,
    'USD per 1,000 Searches',
  ),
};

/** Returns a price field's label without the unit in parentheses. */
const labelOf = (name: keyof typeof priceFields): string =>
  priceFields[name].displayName.split(' (', 1).join('');

export const pricesField = field.group('Prices', priceFields, {
  description:
    'Only for negotiated prices, and for models without a published price, such as self-hosted ones',
});

/**
 * The prices that the user entered. Only `null` and an empty field mean that a price is not set.
 *
 * @throws ValidationError when a price is invalid, its expression yields `undefined`, or Input Price or Output Price is
 * missing
 */
export function readPrices(
  context: Pick<ISupplyDataFunctions, 'getNode' | 'getNodeParameter'>,
  itemIndex: number,
): OwnPrices | undefined {
  const path = behaviourOf(context.getNode()).hasGroupedForm ? 'options.prices.values' : 'prices';
  const raw: unknown = context.getNodeParameter(path, itemIndex, null, {
    rawExpressions: true,
  });
  const given: unknown = context.getNodeParameter(path, itemIndex, null);
  const form = fieldsIn(requireValue(raw, given, pricesField.displayName));
  const read = (name: keyof typeof priceFields) => {
    const label = labelOf(name);
    // An expression that returns a blank price is an error, so `requireValue` needs the unevaluated text. That text is
    // normally in the price's own field, but a single expression can also set the whole Prices parameter.
    const source = typeof raw === 'string' && name in form ? raw : fieldsIn(raw)[name];
    return readDollars(requireValue(source, form[name], label), label);
  };
  const prices = {
    input: read('input'),
    cached: read('cachedInput'),
    written: read('cacheWrite'),
    writtenForHour: read('cacheWriteHour'),
    output: read('output'),
    webSearch: read('webSearch'),
  };
  if (Object.values(prices).every((price) => price === undefined)) return undefined;
  const { input, output } = prices;
  if (input !== undefined && output !== undefined) return { ...prices, input, output };
  throw new ValidationError(
    labelOf(input === undefined ? 'input' : 'output'),
    'is missing',
    'Enter both Input Price and Output Price, or remove all prices to use the published ones.',
  );
}
