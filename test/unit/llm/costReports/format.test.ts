import { formatDollars, formatUsage } from '../../../../src/llm/costReports/format';

test('costs are formatted to the cent, and amounts below a cent with two significant digits', () => {
  const amounts = [0, 12.3, 1234.567, 0.5, 0.00213, 0.0000004];
  expect(amounts.map(formatDollars)).toEqual([
    ...['$0.00', '$12.30', '$1,234.57', '$0.50', '$0.0021', '$0.00000040'],
  ]);
});

test('formatUsage shows whether a cost is estimated, unknown or incomplete', () => {
  const usage = { calls: 2, input_tokens: 9120, cached_tokens: 0, output_tokens: 310, cost_usd: 1 };
  const start = (more: object) =>
    formatUsage({ ...usage, ...more })
      .split(', ')
      .slice(0, 2);
  expect(formatUsage({ ...usage, calls: 1, cached_tokens: 4096 })).toBe(
    'cost $1.00, 1 request, 9,120 input tokens (4,096 cached), 310 output tokens',
  );
  expect(start({ is_estimated: true })).toEqual(['cost about $1.00', '2 requests']);
  expect(start({ unpriced_calls: 1 })).toEqual([
    'cost at least $1.00',
    '2 requests (1 without a known price)',
  ]);
  expect(start({ cost_usd: null, unpriced_calls: 2 })[0]).toBe('cost unknown');
});
