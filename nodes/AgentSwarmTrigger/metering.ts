import type { IExecuteFunctions, INodeExecutionData, ITriggerFunctions } from 'n8n-workflow';

import { fieldsIn, textIn } from '../../src/internal';
import { deliveryOf, traceOfDelivery } from '../lib/executions/deliveryFinder';
import type { MeteringPlan } from '../lib/executions/meteringPlan';
import { field, shownIf } from '../lib/forms/fields';
import { readFlagField, withoutExpressions } from '../lib/forms/parameters';
import { limitsField } from '../lib/forms/rateLimitFields';
import { budgetTimeZone } from '../lib/forms/timeZone';
import { behaviourOf } from '../lib/forms/versions';
import { budgetField, checkFixedBudget, readOwnBudget } from '../lib/metering/budgetFields';
import { triggerOwnerOf } from '../lib/metering/modelOwner';
import { priceFields, pricesField } from '../lib/metering/priceFields';
import { inRange, readWaitAndOutput } from '../lib/metering/settings';
import { checkExecutionEvents } from '../lib/n8nInternals/checks';
import { fixedRowsOf, readModelLimits, readModelPrices, rowsOf } from './modelRows';

export const meteringForm = {
  meterRequests: field.flag(
    'Meter LLM Requests',
    "Whether to throttle this workflow's LLM requests to the provider's rate limits, record their cost and enforce budgets. Covers chat models, embeddings, the OpenAI, Anthropic and Gemini nodes, and HTTP requests to a provider.",
    { default: true, hint: "Follows the provider's rate limits and records the cost of each task" },
  ),
  budget: shownIf(
    { meterRequests: [true] },
    budgetField(
      'Spending limits. LLM requests are rejected when too little is left. Without a token maximum in the model, a response can overshoot.',
    ),
  ),
};

const IF_METERING = { '/meterRequests': [true] };

const modelField = (example: string) =>
  field.text('Model', 'Model name as it appears in requests', {
    required: true,
    placeholder: `e.g. ${example}`,
  });

/**
 * These options are read per execution rather than at activation, so that their expressions can refer to the input
 * item.
 */
export const meteringOptions = {
  llmRequests: field.group(
    'LLM Requests',
    {
      maxWaitMinutes: field.number(
        'Max Wait (Minutes)',
        'How long a request may wait for the rate limit and the budget, including after a 429. The node then fails, and by default the task is retried without using an attempt. Keep it below Task Timeout.',
        inRange('maxWaitMinutes'),
      ),
      maxOutputTokens: field.number(
        'Max Output Tokens',
        'Response length to reserve when a request sets no maximum. If empty, the rate limit starts with 4,096 tokens and a budget with 16,384.',
        {
          ...inRange('maxOutputTokens'),
          default: null,
          placeholder: 'Automatic',
          hint: 'Only an estimate. It does not truncate responses.',
        },
      ),
      reuseAnswers: field.flag(
        'Reuse Responses',
        'Whether a retried task reuses the text responses and embeddings that its earlier attempts paid for. They are cached in Redis, normally until the task ends. Requests that serve several tasks are not cached.',
        { default: true },
      ),
    },
    { show: IF_METERING },
  ),
  modelLimits: field.list(
    'Model Limits',
    'models',
    {
      model: modelField('gemini-2.5-flash'),
      limits: limitsField('Limits', "The provider's limits for this model and your API key"),
    },
    {
      description:
        'Rate limits for models whose provider reports none, such as Gemini. They apply to every workflow that uses the model with the same API key.',
      placeholder: 'Add model',
      show: IF_METERING,
    },
  ),
  prices: field.list(
    'Prices',
    'models',
    {
      model: modelField('llama-3.3-70b'),
      input: priceFields.input,
      output: priceFields.output,
    },
    {
      description: pricesField.description,
      placeholder: 'Add model',
      show: IF_METERING,
    },
  ),
};

/**
 * Reads the trigger's metering settings for one execution.
 *
 * @param items the execution's tasks. Expressions in Budget read the input item with the same index.
 * @returns undefined if metering is off
 * @throws ValidationError naming the invalid field
 */
export function readMeteringPlan(
  context: IExecuteFunctions,
  items: readonly INodeExecutionData[],
): MeteringPlan | undefined {
  const read = (name: string, otherwise: unknown): unknown =>
    context.getNodeParameter(name, 0, otherwise);
  const node = context.getNode();
  const { metersRequests, metersWholeTask, passesRefusalOn, assumesPrices } = behaviourOf(node);
  if (!metersRequests) return undefined;
  if (!readFlagField(context, read('meterRequests', true), 'Meter LLM Requests')) return undefined;
  // eslint-disable-next-line no-restricted-properties -- n8n needs the version to resolve the node's credentials
  const { name: trigger, type, typeVersion, credentials = {} } = node;
  const options = fieldsIn(read('options.llmRequests.values', {}));
  const { maxMs, unboundedOutput } = readWaitAndOutput(options);
  return {
    trigger,
    ...(metersWholeTask &&
      checkExecutionEvents(context) && { source: { type, typeVersion, credentials } }),
    tasks: items.map(({ json }, index) => {
      const budget = readOwnBudget(context, index);
      return {
        delivery: deliveryOf(json) ?? '',
        tenant: textIn(json.tenant),
        traceparent: traceOfDelivery(json.swarm),
        // Always set the budget name, so that sub-workflows spend from this workflow's budget instead of their own.
        budget: { ...budget, name: budget.name ?? context.getWorkflow().id, declaredBy: trigger },
      };
    }),
    timeZone: budgetTimeZone(context),
    maxMs,
    passesRefusalOn,
    assumesPrices,
    maxOutputTokens: unboundedOutput,
    reusesResponses: readFlagField(context, options.reuseAnswers ?? true, 'Reuse Responses'),
    prices: readModelPrices(rowsOf(read('options.prices', {}))),
    limits: {
      owner: triggerOwnerOf(context),
      models: readModelLimits(rowsOf(read('options.modelLimits', {}))),
    },
  };
}

/**
 * Validates the metering settings, except for expressions. An invalid value is thus reported when the workflow is
 * published, instead of making every task fail.
 *
 * @throws ValidationError naming the invalid field
 */
export function checkMeteringForm(context: Pick<ITriggerFunctions, 'getNode'>): void {
  const { meterRequests, budget, options } = context.getNode().parameters;
  const { llmRequests, prices, modelLimits } = fieldsIn(options);
  if (!behaviourOf(context.getNode()).metersRequests || meterRequests === false) return;
  checkFixedBudget(budget);
  readWaitAndOutput(withoutExpressions(fieldsIn(llmRequests).values));
  readModelPrices(fixedRowsOf(prices));
  readModelLimits(fixedRowsOf(modelLimits));
}
