import { ParsedResponses } from '../../../../src/engine/metering/parsedResponses';

function track() {
  const parsed = new ParsedResponses();
  const records: string[] = [];
  const add = (name: string, text: string) =>
    parsed.add(
      { rememberAs: async (stored) => void records.push(`${name} ${stored}`) },
      { text, finalText: text, callsTools: false, finishReasons: [], isFaulty: false },
    );
  const parse = (text: string, result: unknown) => parsed.parse(text, async () => result);
  return { parsed, records, add, parse };
}

test('a parser\'s result is recorded for the LLM response that it parsed, even if the agent wrapped the text in "output"', async () => {
  const { records, add, parse } = track();
  add('first', '{ "sum": "four" }');
  add('other', 'five');
  await parse('{"output":{"sum":"four"}}', 4);
  add('second', '{ "sum": "four" }');
  await parse('{"output":{"sum":"four"}}', 44);
  expect(records).toEqual(['first 4', 'second 44']);
});

test('when two LLM responses have the same text, the next two parser results are recorded for both', async () => {
  const { records, add, parse } = track();
  add('a', 'four');
  add('b', 'four');
  await parse('four', 1);
  await parse('four', 2);
  await parse('four', 3);
  expect(records).toEqual(['a 1', 'b 1', 'a 2', 'b 2']);
});

test.each([[{ output: { sum: 4 } }], [undefined], [1n]])(
  "a parser's result is not recorded if it only repeats the response or cannot be serialised: %p",
  async (result) => {
    const { records, add, parse } = track();
    add('a', '{"sum":4}');
    expect(await parse('{"sum":4}', result)).toBe(result);
    expect(records).toEqual([]);
  },
);

test("a parser's error is passed on, and nothing is recorded", async () => {
  const { parsed, records, add } = track();
  const error = new Error('Invalid JSON');
  add('a', 'four');
  await expect(parsed.parse('four', () => Promise.reject(error))).rejects.toBe(error);
  expect(records).toEqual([]);
});
