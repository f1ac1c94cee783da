import { loadPricing, type Price, type PricingOptions } from '../../llm/prices/pricing';
import {
  type Amounts,
  bookedAmounts,
  type PaidCall,
  recordAmounts,
} from '../../llm/spending/recordCosts';

/** Usage that a workflow reports for requests it has already made. Amounts are totals across those requests. */
export interface CostReport {
  readonly model: string | undefined;
  /** The cost in billionths of a dollar. If undefined, it is calculated from the token counts. */
  readonly cost: number | undefined;
  readonly requests: number;
  readonly input: number;
  readonly cached: number;
  readonly output: number;
}

type Tokens = Pick<CostReport, 'input' | 'cached' | 'output'>;

const REPLACED = ['input', 'cached', 'output', 'cost', 'assumed', 'unpriced', 'estimated'] as const;

const amountsOf = (amount: (name: (typeof REPLACED)[number]) => number): Amounts =>
  ({ calls: 0, ...Object.fromEntries(REPLACED.map((name) => [name, amount(name)])) }) as Amounts;

/**
 * Records user-reported usage, either as new requests or as a correction to requests that were already metered. A
 * correction replaces their tokens and cost, and leaves the request count unchanged.
 *
 * @param earlier the requests to correct, or undefined to record new requests. An empty array still counts as a
 *   correction.
 * @param onRecorded called with each change to the recorded usage, which may be negative
 * @returns the resulting cost of the requests, or undefined if it is unknown
 */
export async function bookReport(
  options: PricingOptions,
  payers: Omit<PaidCall, 'used'>,
  report: CostReport,
  earlier?: readonly PaidCall[],
  onRecorded?: (amounts: Amounts) => void,
): Promise<Price | undefined> {
  const olds = earlier ?? [];
  const before = amountsOf((name) => olds.reduce((sum, old) => sum + bookedAmounts(old)[name], 0));
  const tokens = report.input + report.output > 0 ? report : before;
  const price = await findPrice(options, report, tokens);
  const [first] = olds;
  // A report that cannot be priced must not erase a cost that is already known.
  if (!price && first && before.unpriced === 0) {
    return { cost: before.cost, isEstimate: before.estimated > 0 };
  }
  const calls = earlier?.length ?? report.requests;
  const after = {
    ...tokens,
    cost: price?.cost ?? before.cost,
    assumed: price ? 0 : before.assumed,
    unpriced: price ? 0 : earlier ? before.unpriced : calls,
    estimated: price?.isEstimate ? calls : 0,
  };
  // Record a correction under the same day and model as the original request.
  const { day, provider, model } = first ?? payers;
  const call = { ...payers, day, provider, model, listDate: price?.listDate };
  // Record only the difference between the reported and previously recorded amounts. Adding the new amount and
  // subtracting the old amount would count the request twice in Prometheus, whose counters never decrease.
  const added = amountsOf((name) => after[name]);
  const subtracted = olds.map((old) => {
    const kept = amountsOf((name) =>
      ledgersOf(old) === ledgersOf(call) ? Math.min(added[name], bookedAmounts(old)[name]) : 0,
    );
    const left = amountsOf((name) => added[name] - kept[name]);
    Object.assign(added, left);
    return [old, amountsOf((name) => kept[name] - bookedAmounts(old)[name])] as const;
  });
  // Add the new costs before subtracting the costs that they replace. In the opposite order, the total would dip
  // briefly, and an exhausted budget could admit another request.
  const changes = [
    [call, { ...added, calls: earlier ? 0 : calls }] as const,
    ...subtracted.map(([old, amounts]) => [{ ...old, reservation: undefined }, amounts] as const),
  ];
  for (const [changed, amounts] of changes) {
    await recordAmounts(options.withRedis, changed, amounts);
    onRecorded?.(amounts);
  }
  return price;
}

function ledgersOf(call: Omit<PaidCall, 'used'>): string {
  const { tasks, swarm, workflow, tenant, budgets, day, provider, model } = call;
  const keys = tasks.map(({ key }) => key);
  return JSON.stringify([keys, swarm, workflow.id, tenant, budgets, day, provider, model]);
}

async function findPrice(
  options: PricingOptions,
  { model, cost, requests }: CostReport,
  { input, cached, output }: Tokens,
): Promise<Price | undefined> {
  if (cost !== undefined) return { cost, isEstimate: false };
  // A report without tokens, for example for an image, counts as unpriced rather than free.
  if (model === undefined || input + output === 0) return undefined;
  // Price the average request instead of the total, because long prompts have higher rates, and some models have a fee for each request.
  const each = { input: input / requests, cached: cached / requests, output: output / requests };
  const pricing = await loadPricing(options);
  const price = pricing.price({ model, ...each }, { ...each, by: 'provider' });
  return price && { ...price, cost: price.cost * requests };
}
