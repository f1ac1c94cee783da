import { titlesOf } from '../../../../src/operations/monitoring/snapshot';

const KEY = '0123456789ab';

test.each<[names: Record<string, string>]>([
  [{ [`openai:gpt-5-mini:${KEY}`]: 'gpt-5-mini', [`ollama:llama3:8b:${KEY}`]: 'llama3:8b' }],
  [
    {
      [`openai:gpt-5:${KEY}`]: 'gpt-5 (openai)',
      [`openai_compatible:gpt-5:${KEY}`]: 'gpt-5 (openai compatible)',
    },
  ],
  [
    {
      [`openai:gpt-5:${KEY}`]: 'gpt-5 (openai, 0123)',
      'openai:gpt-5:ba9876543210': 'gpt-5 (openai, ba98)',
    },
  ],
  // A user named one rate limit "gpt-5", so the automatic limit for that model needs a qualifier.
  [{ 'gpt-5': 'gpt-5', [`openai:gpt-5:${KEY}`]: 'gpt-5 (openai)' }],
  [{ 'billing:eu:prod': 'billing:eu:prod' }],
])(
  "a rate limit's title includes the provider or key only if the model name is ambiguous: %j",
  (names) => {
    expect(Object.fromEntries(titlesOf(Object.keys(names)))).toEqual(names);
  },
);
