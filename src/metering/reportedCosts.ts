import { loadPricing, type Price, type PricingOptions } from '../costs/pricing';
import { type Amounts, bookedAmounts, type PaidCall, recordAmounts } from '../costs/recordCosts';

/** What a user reports about requests that have been made. All amounts are their totals. */
export interface CostReport {
  readonly model: string | undefined;
  /** Billionths of a dollar. Without it the tokens are priced. */
  readonly cost: number | undefined;
  readonly requests: number;
  readonly input: number;
  readonly cached: number;
  readonly output: number;
}

type Tokens = Pick<CostReport, 'input' | 'cached' | 'output'>;

const REPLACED = ['input', 'cached', 'output', 'cost', 'unpriced', 'estimated'] as const;

const amountsOf = (amount: (name: (typeof REPLACED)[number]) => number): Amounts =>
  ({ calls: 0, ...Object.fromEntries(REPLACED.map((name) => [name, amount(name)])) }) as Amounts;

/**
 * Books a report, either as new requests or as a correction of metered requests.
 *
 * @param earlier the bookings whose tokens and cost the report replaces. With a list, even an empty one, the number of
 * requests stays the same. Undefined if the reported requests were not metered
 * @returns what the requests cost now; undefined if that is unknown
 */
export async function bookReport(
  options: PricingOptions,
  payers: Omit<PaidCall, 'used'>,
  report: CostReport,
  earlier?: readonly PaidCall[],
): Promise<Price | undefined> {
  const olds = earlier ?? [];
  const before = amountsOf((name) => olds.reduce((sum, old) => sum + bookedAmounts(old)[name], 0));
  const tokens = report.input + report.output > 0 ? report : before;
  const price = await priceOf(options, report, tokens);
  const [first] = olds;
  // A report without a price must not erase a known one.
  if (!price && first && before.unpriced === 0) {
    return { cost: before.cost, isEstimate: before.estimated > 0 };
  }
  const calls = earlier?.length ?? report.requests;
  const after = {
    ...tokens,
    cost: price?.cost ?? before.cost,
    unpriced: price ? 0 : earlier ? before.unpriced : calls,
    estimated: price?.isEstimate ? calls : 0,
  };
  // A correction is booked under the same day and model as the original request.
  const { day, provider, model } = first ?? payers;
  const call = { ...payers, day, provider, model, listDate: price?.listDate };
  // Only the difference is booked. Prometheus counters ignore subtractions, so adding the full amount would count it twice.
  const added = amountsOf((name) => after[name]);
  const subtracted = olds.map((old) => {
    const kept = amountsOf((name) =>
      ledgersOf(old) === ledgersOf(call) ? Math.min(added[name], bookedAmounts(old)[name]) : 0,
    );
    const left = amountsOf((name) => added[name] - kept[name]);
    Object.assign(added, left);
    return [old, amountsOf((name) => kept[name] - bookedAmounts(old)[name])] as const;
  });
  // Add before subtracting. Otherwise another request could briefly find room in a budget that is used up.
  await recordAmounts(options.withRedis, call, { ...added, calls: earlier ? 0 : calls });
  for (const [old, amounts] of subtracted) {
    await recordAmounts(options.withRedis, { ...old, reservation: undefined }, amounts);
  }
  return price;
}

function ledgersOf(call: Omit<PaidCall, 'used'>): string {
  const { tasks, swarm, workflow, tenant, budgets, day, provider, model } = call;
  const keys = tasks.map(({ key }) => key);
  return JSON.stringify([keys, swarm, workflow.id, tenant, budgets, day, provider, model]);
}

async function priceOf(
  options: PricingOptions,
  { model, cost, requests }: CostReport,
  { input, cached, output }: Tokens,
): Promise<Price | undefined> {
  if (cost !== undefined) return { cost, isEstimate: false };
  // A report without tokens, such as that of an image, is unpriced instead of free.
  if (model === undefined || input + output === 0) return undefined;
  // Price the average request instead of the total, because long prompts have higher rates, and some models have a fee for each request.
  const each = { input: input / requests, cached: cached / requests, output: output / requests };
  const pricing = await loadPricing(options);
  const price = pricing.price({ model, ...each }, { ...each, by: 'provider' });
  return price && { ...price, cost: price.cost * requests };
}
