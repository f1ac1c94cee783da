import { NodeConnectionTypes, type INodeTypeDescription } from 'n8n-workflow';

import { redisCredentials } from '../shared/credentials';
import { field, propertiesOf } from '../shared/fields';
import { limitsField, rateLimitField } from '../shared/rateLimitFields';
import { CURRENT_VERSION } from '../shared/versions';
import { budgetField } from '../metering/budgetFields';
import { pricesField } from '../metering/priceFields';
import { DEFAULTS, inRange } from '../metering/settings';
import { TENANT_OF_ITEM } from '../metering/tenant';

export const rateLimitedChatModelForm = {
  rateLimit: {
    ...rateLimitField,
    // Without a name the rate limit belongs to the provider, the model and the key.
    required: false,
    hint: 'Leave empty to use one rate limit for each model and key',
  },
  limits: limitsField(
    'Limits',
    'Only for lower limits than those of the provider, or if the provider does not report its limits. They apply to everything that uses this rate limit.',
  ),
  ifFull: field.choice(
    'When Rate Limit Is Reached',
    'What a call does while the rate limit has no room for it',
    {
      choices: {
        fail: ['Fail Immediately', 'For agents with a fallback model, which then takes the call'],
        wait: ['Wait', 'Calls go in the order in which they came'],
      },
      default: DEFAULTS.ifFull,
    },
  ),
  maxWaitMinutes: field.number(
    'Max Wait (Minutes)',
    'How long a request may wait for the rate limit and the budget, including the waits after a 429. Then the node fails, and Agent Swarm Trigger retries the task later without counting an attempt. Keep it below the Task Timeout of the trigger.',
    { ...inRange('maxWaitMinutes'), show: { ifFull: ['wait'] } },
  ),
  reuseAnswers: field.flag(
    'Reuse Responses',
    'Whether a task that is tried again gets the answers of its earlier attempts, which are paid already. They are kept in Redis until the task ends.',
    { default: true },
  ),
  budget: budgetField(
    'Spending limits. A request that would exceed one is not sent. They also bind the other Rate-Limited Chat Model nodes of this workflow that do not set the same limit.',
  ),
  prices: pricesField,
  options: field.options({
    maxOutputTokens: field.number(
      'Max Output Tokens',
      'Longest response to expect when the model has no Maximum Number of Tokens. Without this option, the rate limit expects 4,096 tokens and a budget reserves 16,384.',
      inRange('maxOutputTokens'),
    ),
    tenant: field.text(
      'Tenant',
      "Who pays for the requests: for costs, tenant budgets and Max Share per Tenant. By default the task's tenant, else the item's.",
      {
        default: `=${TENANT_OF_ITEM}`,
      },
    ),
    charsPerToken: field.number(
      'Characters per Token',
      'For estimating prompts before they are sent. About 4 for English, 1 to 2 for many other scripts.',
      inRange('charsPerToken'),
    ),
  }),
};

export const rateLimitedChatModelDescription: INodeTypeDescription = {
  displayName: 'Rate-Limited Chat Model',
  name: 'rateLimitedChatModel',
  icon: { light: 'file:rateLimitedChatModel.svg', dark: 'file:rateLimitedChatModel.dark.svg' },
  group: ['transform'],
  version: CURRENT_VERSION,
  defaultVersion: CURRENT_VERSION,
  subtitle: '={{ $parameter["rateLimit"].value || "Automatic" }}',
  description:
    'Connects a chat model to an agent or chain, and makes each of its calls wait for a rate limit',
  defaults: { name: 'Rate-Limited Chat Model' },
  inputs: [
    {
      type: NodeConnectionTypes.AiLanguageModel,
      displayName: 'Model',
      required: true,
      maxConnections: 1,
    },
  ],
  outputs: [NodeConnectionTypes.AiLanguageModel],
  outputNames: ['Model'],
  credentials: redisCredentials,
  properties: propertiesOf(rateLimitedChatModelForm),
};
