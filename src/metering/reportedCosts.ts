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
 * @param earlier undefined for requests that nothing has counted. Otherwise their bookings, whose tokens and cost the report
 * replaces; it then adds no request, even if the list is empty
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
  // The cost belongs to the day and the model that have counted the request.
  const { day, provider, model } = first ?? payers;
  const call = { ...payers, day, provider, model, listDate: price?.listDate };
  // Counters for Prometheus cannot fall, so what stays the same for a payer is neither added nor subtracted.
  const added = amountsOf((name) => after[name]);
  const subtracted = olds.map((old) => {
    const kept = amountsOf((name) =>
      ledgersOf(old) === ledgersOf(call) ? Math.min(added[name], bookedAmounts(old)[name]) : 0,
    );
    const left = amountsOf((name) => added[name] - kept[name]);
    Object.assign(added, left);
    return [old, amountsOf((name) => kept[name] - bookedAmounts(old)[name])] as const;
  });
  // Added first, so that no request finds room in a budget in between.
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
  // Such as an image, which would otherwise be free.
  if (model === undefined || input + output === 0) return undefined;
  // The average request, because long prompts have higher rates, and some models have a fee for each request.
  const each = { input: input / requests, cached: cached / requests, output: output / requests };
  const pricing = await loadPricing(options);
  const price = pricing.price({ model, ...each }, { ...each, by: 'provider' });
  return price && { ...price, cost: price.cost * requests };
}
