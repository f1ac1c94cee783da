import { listPattern } from '../../../../src/llm/prices/listPattern';
import { bundledProviders, findEntry, priceListOf } from '../../../../src/llm/prices/priceList';
import { parsePriceList } from '../../../../src/llm/prices/priceListFile';
import { expectCpuBelow } from '../../../support/time/cpuTime';

const listWith = (apiPattern: string, regex: string) =>
  JSON.stringify([
    {
      id: 'acme',
      api_pattern: apiPattern,
      models: [{ id: 'a', match: { regex }, prices: { input_mtok: 1 } }],
    },
  ]);

test('price list patterns, including negative lookaheads, match exactly as in JavaScript', async () => {
  const providers = await bundledProviders();
  const sources = new Set([
    '^(?!gpt)[a-z]+|mini',
    String.raw`^(?![(]|\(|(o|g))\w`,
    'gpt-5(?!-mini)',
    'a(?!a)|aab',
  ]);
  JSON.stringify(providers, (name, value: unknown) => {
    if (name === 'regex' || name === 'api_pattern') sources.add(String(value));
    return value;
  });
  const texts = [
    ...['gpt-5-mini-2025-08-07', 'o3', 'gemini-2.5-tts', 'gemini-tts-2', 'gemini-2.5', '(a', ''],
    ...['mistral-large', 'mistralai/mixtral', 'https://a.openai.azure.com/v1', 'https://api.x.ai'],
    ...['https://claude.googleapis.com/v1', 'https://aiplatform.googleapis.com', 'aaab', 'aaa'],
    ...['openai/gpt-5-mini', 'gpt-5-mini/gpt-5'],
  ];
  for (const source of sources) {
    const expected = texts.map((text) => {
      const match = new RegExp(source).exec(text);
      return match ? { start: match.index, end: match.index + match[0].length } : undefined;
    });
    expect([source, texts.map((text) => listPattern(source)(text))]).toEqual([source, expected]);
  }
});

test('a price list is searched quickly even if its patterns would backtrack exponentially in JavaScript', () => {
  const providers = parsePriceList(listWith('(a+)+$', '^(a+)+$'), 'file');
  const text = `${'a'.repeat(28)}!`;
  expectCpuBelow(500, () => {
    // A list remembers its entries, so each run needs a new one.
    const list = priceListOf('2027-01-01', providers);
    expect(findEntry([list], { provider: 'acme' }, text)).toBeUndefined();
    expect(list.findProvider({ providerApiUrl: text })).toBeUndefined();
  });
});

test.each(['a(?=b)', 'a+(?!b)', String.raw`(a)\1`, '^(?!a'])(
  'a price list with the pattern %s, which RE2 cannot run, is rejected with the path to the entry',
  (regex) => {
    expect(() => parsePriceList(listWith('x', regex), 'file')).toThrow('acme > models > a > match');
  },
);
