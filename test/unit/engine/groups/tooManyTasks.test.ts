import { tooManyTasks } from '../../../../src/engine/groups/tooManyTasks';

const refusal = (count: number, bytes: number, areItems = true) =>
  tooManyTasks(
    {
      count,
      areItems,
      request: () => ({
        to: { kind: 'queue', queue: 'q' },
        intent: 'i',
        data: { text: 'x'.repeat(bytes) },
      }),
    },
    10_000,
  );

test('the refusal of too many input items does not name Task List, which is not in use', () => {
  expect(refusal(10_001, 1).message).toBe('The input has 10,001 items, more than 10,000');
  expect(refusal(10_001, 1, false).message).toBe('Task List has 10,001 tasks, more than 10,000');
});

test.each([
  [12_000, 100, /Raise Options > Max Tasks.* 170 MB of free memory for n8n, and 30 MB in Redis/],
  [50_000, 2000, /Raise Options > Max Tasks.* 2\.4 GB of free memory for n8n, and 410 MB in Redis/],
  [100_001, 100, /^Split the list, because Max Tasks allows at most 100,000/],
])('the refusal of %d rows of %d bytes says what they need', (count, bytes, hint) => {
  expect(refusal(count, bytes).hint).toMatch(hint);
});
