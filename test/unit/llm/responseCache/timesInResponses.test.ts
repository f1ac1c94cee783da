import { containsTime } from '../../../../src/llm/responseCache/timesInResponses';

const saying = (content: string) => ({ text: '', message: { content } });

test.each([
  ...['2026-12-24T17:31:10.123+05:30', '2026-12-24 17:31', 'at 5:31', '20261224T173100Z'],
  ...['1798133470', 'At\n1798133470123', 'at 5 PM', '5.31p.m.', 'um 17.31 Uhr', 'à 17h31'],
  ...['17時31分', "five o'clock", 'at noon', '{"hour": 17}'],
  ...['half past five', 'a quarter to 6', 'Twenty-nine minutes to six', 'ten past Eleven'],
  ...['{"cron":"31 17 24 12 *"}', '31 17 * * *', '0 31 17 ? * MON', '{"hours":17}'],
])('the response %j contains a time', (text) => {
  expect(containsTime(saying(text))).toBe(true);
});

test.each([
  ...['Due on 2026-12-24.', '{"sum":4,"of":[12,30]}', '3 amounts of $17.31', 'Step 1: 20 g'],
  ...['Give half to Ann', 'Ten minutes to go', '12 30 45 60 75', '2 * 3 * 4'],
])('the response %j contains no time', (text) => {
  expect(containsTime(saying(text))).toBe(false);
});

test("a time counts in the arguments of a tool call, but not in the provider's own timing fields", () => {
  const timing = { created: 1798133470, created_at: '2026-12-24T17:31:10Z', total_duration: 1e9 };
  expect(containsTime({ text: '', message: { body: timing } })).toBe(false);
  expect(containsTime({ text: '', message: { response_metadata: timing } })).toBe(false);
  expect(containsTime({ text: '', message: { tool_calls: [{ args: timing }] } })).toBe(true);
  expect(containsTime({ text: '', message: { body: { content: [{ input: timing }] } } })).toBe(
    true,
  );
});
