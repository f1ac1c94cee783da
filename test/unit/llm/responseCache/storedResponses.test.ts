import {
  parseResponse,
  serializeResponse,
} from '../../../../src/llm/responseCache/storedResponses';

const long = (word: string) => `${word}\n`.repeat(100);
const part = (text: string) => ({ type: 'text', text });

test.each([
  ['string content', { text: long('one'), message: { content: long('one') } }],
  [
    'several parts',
    { text: long('one') + long('two'), message: { content: [long('one'), long('two')].map(part) } },
  ],
  [
    'a copy in its metadata, and strings that look like references',
    { text: long('one'), message: { content: long('one'), output: [long('one'), '\x000', '\0'] } },
  ],
])(
  'a cached response with %s stores its text only once and is restored intact',
  (_what, response) => {
    const stored = serializeResponse(response);
    expect(stored.match(/one/g)).toHaveLength(100);
    expect(parseResponse(stored)).toEqual(response);
  },
);

test('a cached response in an unknown format is treated as missing', () => {
  expect(['#?', '!{}', 'null', '{}'].map(parseResponse)).toEqual(Array(4).fill(undefined));
});
