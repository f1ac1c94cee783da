import type { ISupplyDataFunctions } from 'n8n-workflow';

import { type OwnPrices, readDollars, ValidationError } from '../../src';
import { fieldsOf } from '../internals/langchain';
import { field } from '../shared/fields';
import { dollarsField, requireValue } from '../shared/dollars';

const PRICES = {
  input: dollarsField('Input Price', 'Dollars per million input tokens'),
  cachedInput: dollarsField(
    'Cached Input Price',
    'Dollars per million input tokens that the provider read from its cache. Without it they are estimated at Input Price.',
  ),
  cacheWrite: dollarsField(
    'Cache Write Price',
    'Dollars per million input tokens that the provider wrote to its cache, for 5 minutes or its default time. Without it they are estimated from Input Price and the usual surcharge.',
  ),
  cacheWriteHour: dollarsField(
    'Cache Write Price (1 Hour)',
    'Dollars per million input tokens that the provider wrote to its cache for one hour. Without it they are estimated from Input Price and the usual surcharge.',
  ),
  output: dollarsField('Output Price', 'Dollars per million output tokens, including reasoning'),
  webSearch: dollarsField(
    'Web Search Price',
    'Dollars per 1,000 web searches by the provider. Without it they are estimated at the published price.',
  ),
};

export const pricesField = field.collection('Prices', PRICES, {
  placeholder: 'Add price',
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
  context: Pick<ISupplyDataFunctions, 'getNodeParameter'>,
  itemIndex: number,
): OwnPrices | undefined {
  const raw: unknown = context.getNodeParameter('prices', itemIndex, null, {
    rawExpressions: true,
  });
  const given: unknown = context.getNodeParameter('prices', itemIndex, null);
  const form = fieldsOf(requireValue(raw, given, pricesField.displayName));
  const read = (name: keyof typeof PRICES) => {
    const label = PRICES[name].displayName;
    // If one expression yields all prices, it is also the expression of each price that it names.
    const source = typeof raw === 'string' && name in form ? raw : fieldsOf(raw)[name];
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
    PRICES[input === undefined ? 'input' : 'output'].displayName,
    'is missing',
    'Enter both Input Price and Output Price, or remove all prices to use the published ones.',
  );
}
