import { DOLLAR } from '../../base/domain/usage';
import { type BudgetRefusal, labelIn, misconfigured } from './budgetRules';

/**
 * Deliberately high prices in dollars per million tokens. A budget applies them to a request whose cost only the response
 * reveals, and to a model without a price.
 */
const ASSUMED_PRICE = { input: 15, output: 75 } as const;

export const assumedCost = (input: number, output: number): number =>
  Math.round(((input * ASSUMED_PRICE.input + output * ASSUMED_PRICE.output) * DOLLAR) / 1e6);

/** @param pricesIn the node that has the field Prices, unless it is the node that makes the request */
export const describeAssumedPrice = (model: string, pricesIn: string | undefined): string =>
  `No price is known for "${model}", so budgets assume $${ASSUMED_PRICE.input} per million input tokens and $${ASSUMED_PRICE.output} per million output tokens. Enter its price, or 0 if it is free, in ${labelIn('Options > Prices', pricesIn)}.`;

/** Builds the error with which a budget rejects an unpriced model before node version 4. */
export function withoutPrice(model: string, pricesIn: string | undefined): BudgetRefusal {
  const lacking = pricesIn === undefined ? 'is empty' : 'does not list this model';
  return misconfigured(
    `${labelIn('Prices', pricesIn)} ${lacking}, and no price is published for "${model}", so its budget cannot be enforced`,
    "Enter the model's rates in Prices, or 0 for a free model. For an Azure deployment or a LiteLLM alias, you can instead send one request without a budget, whose response reveals the price.",
  );
}
