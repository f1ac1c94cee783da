import { counted, figure } from '../../base/core/format';
import { DOLLAR, type UsageReport } from '../../base/domain/usage';
import type { Wording } from '../../base/domain/wording';
import { isPriceListOld, oldPriceListWarning } from '../prices/priceListAge';
import type { BudgetWait } from '../spending/budgetWaits';

const dollarFormat = new Intl.NumberFormat('en', {
  style: 'currency',
  currency: 'USD',
  maximumFractionDigits: 2,
  minimumSignificantDigits: 2,
  maximumSignificantDigits: 2,
  roundingPriority: 'morePrecision',
});

/** Formats dollars to the cent, or to two significant digits for small amounts: $12.30, $0.0021. */
export const formatDollars = (amount: number): string => dollarFormat.format(amount);

/**
 * Formats a cost as "$0.42", "about $0.42" (an estimate), "at least $0.42" (some requests are unpriced or unmetered) or
 * "unknown".
 */
export function formatCost(
  usage: Pick<UsageReport, 'cost_usd' | 'unpriced_calls' | 'is_estimated' | 'unmetered_nodes'>,
): string {
  const { cost_usd: cost, unpriced_calls: unpriced, is_estimated: isEstimated } = usage;
  if (cost === null) return 'unknown';
  const sign = unpriced || usage.unmetered_nodes ? 'at least ' : isEstimated ? 'about ' : '';
  return sign + formatDollars(cost);
}

export const formatNames = (names: readonly string[]): string =>
  names.map((name) => JSON.stringify(name)).join(', ');

/**
 * Formats usage on one line, such as "cost $0.42, 3 requests, 9,120 input tokens (4,096 cached), 310 output tokens,
 * price list dated 2026-10-15".
 */
export function formatUsage(usage: UsageReport): string {
  const { calls, input_tokens: input, cached_tokens: cached, output_tokens: output } = usage;
  const { unpriced_calls: unpriced } = usage;
  return [
    `cost ${formatCost(usage)}`,
    `${counted(calls, 'request')}${unpriced ? ` (${figure(unpriced)} without a known price)` : ''}`,
    `${figure(input)} input tokens${cached > 0 ? ` (${figure(cached)} cached)` : ''}`,
    `${figure(output)} output tokens`,
    ...(usage.price_list_date ? [`price list dated ${usage.price_list_date}`] : []),
    ...(usage.unmetered_nodes ? [`not metered: ${formatNames(usage.unmetered_nodes)}`] : []),
  ].join(', ');
}

const MAX_NAMED_MODELS = 5;

/**
 * Returns a warning for each outdated price list that has priced one of these models.
 *
 * @param day the date on which the list's age is measured, today by default. For a past period, pass its last day
 */
export function priceListWarnings(
  models: readonly (UsageReport & { readonly model: string })[],
  day?: string,
): string[] {
  const at = day === undefined ? undefined : Date.parse(day);
  const dates = new Set(models.flatMap((usage) => usage.price_list_date ?? []));
  return [...dates]
    .filter((date) => isPriceListOld(date, at))
    .map((date) => {
      const priced = models.filter((usage) => usage.price_list_date === date);
      const names = [...new Set(priced.map(({ model }) => model))];
      const more = names.splice(MAX_NAMED_MODELS).length;
      return `${oldPriceListWarning(date)} This affects ${formatNames(names)}${more ? ` and ${more} more` : ''}.`;
    });
}

export function wordingOfBudgetWait({
  label,
  limit,
  reserved,
  atOnce,
  hasMaximum,
}: BudgetWait): Wording {
  const dollars = (amount: number) => formatDollars(amount / DOLLAR);
  return {
    text: `${label} (${dollars(limit)}) lets only ${counted(atOnce, 'LLM request')} run at a time.`,
    detail: `Each request reserves ${dollars(reserved)}, the most that it may cost.`,
    hint: `${hasMaximum ? 'Lower' : 'Set'} Maximum Number of Tokens in the chat model's options, or raise the budget.`,
  };
}
