import { readPrices } from '../../../../../nodes/lib/metering/priceFields';

const EXPRESSION = '={{ $json.price }}';

/**
 * Reads the Prices field from a mock node.
 *
 * @param raw the saved value, which may contain expressions
 * @param evaluated the value after n8n has evaluated the expressions
 */
const read = (raw: unknown, evaluated: unknown) =>
  readPrices(
    {
      getNode: () => ({ typeVersion: 3 }) as never,
      getNodeParameter: ((_name: string, _index: number, _otherwise: unknown, options?: object) =>
        options ? raw : evaluated) as never,
    },
    0,
  );

test('prices for cache writes and web searches are read, and 0 is a valid price', () => {
  const form = { input: 2, output: 10, cacheWrite: 2.5, cacheWriteHour: '4', webSearch: 0 };
  expect(read(form, form)).toEqual({
    input: 2,
    output: 10,
    written: 2.5,
    writtenForHour: 4,
    webSearch: 0,
  });
});

test.each<[field: string, raw: unknown, evaluated: unknown]>([
  ['Input Price', { input: EXPRESSION, output: EXPRESSION }, {}],
  ['Cached Input Price', { input: 1, output: 1, cachedInput: EXPRESSION }, { input: 1, output: 1 }],
  ['Web Search Price', { webSearch: `${EXPRESSION} ` }, { webSearch: ' ' }],
  ['Prices', EXPRESSION, undefined],
  ['Input Price', EXPRESSION, { input: undefined, output: undefined }],
])('an expression without a value is an error that names %s', (field, raw, evaluated) => {
  expect(() => read(raw, evaluated)).toThrow(`${field} has an expression that returned no value`);
});

test('null and an empty field mean that a price is not set', () => {
  expect(read({ input: EXPRESSION, output: '' }, { input: null, output: '' })).toBeUndefined();
});

test('a cache write price without an input price is an error', () => {
  expect(() => read({ cacheWrite: 1 }, { cacheWrite: 1 })).toThrow('Input Price is missing');
});
