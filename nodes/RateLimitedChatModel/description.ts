import { NodeConnectionTypes, type INodeTypeDescription } from 'n8n-workflow';

import { manualPage } from '../../credentials/manual';
import { swarmCredentials } from '../lib/forms/credentials';
import { field, movedToOptions, propertiesOf, shownIf } from '../lib/forms/fields';
import { limitsField, rateLimitField } from '../lib/forms/rateLimitFields';
import { CURRENT_VERSION, since } from '../lib/forms/versions';
import { budgetField } from '../lib/metering/budgetFields';
import { pricesField } from '../lib/metering/priceFields';
import { DEFAULTS, inRange } from '../lib/metering/settings';
import { TENANT_OF_ITEM } from '../lib/metering/tenant';

const rateLimit = {
  ...rateLimitField,
  // If the name is left empty, one rate limit is used per provider, model and API key.
  required: false,
  hint: 'Leave empty to use one rate limit per model and API key',
};

const rateLimitedChatModelForm = {
  wiring: field.notice(
    "Connect this node between an agent or chain and its chat model. It follows the provider's rate limits without further settings.",
    '',
  ),
  rateLimit: movedToOptions(rateLimit),
  ifFull: field.choice(
    'When Rate Limit Is Reached',
    'What to do with an LLM request while the rate limit has no capacity',
    {
      choices: {
        fail: [
          'Fail Immediately',
          'For agents with a fallback model, which then handles the request',
        ],
        wait: ['Wait', 'Holds the request until there is capacity, up to Max Wait'],
      },
      default: DEFAULTS.ifFull,
    },
  ),
  maxWaitMinutes: field.number(
    'Max Wait (Minutes)',
    'How long a request may wait for the rate limit and the budget, including after a 429. The node then fails, and by default Agent Swarm Trigger retries the task without counting an attempt. Keep it below the Task Timeout of the trigger.',
    { ...inRange('maxWaitMinutes'), show: { ifFull: ['wait'] } },
  ),
  limits: limitsField(
    'Limits',
    'Only needed to stay below the limits that the provider reports, or if it reports none. They apply to all nodes that use this rate limit, until other limits are set, or this node runs without them or has not run for eight days.',
  ),
  budget: budgetField(
    'Spending limits, checked before each request. Other Rate-Limited Chat Model nodes in this workflow inherit them if their Budget is empty. Otherwise they inherit the limits that they do not set: daily and monthly ones only with the same Budget Name.',
  ),
  options: field.options({
    prices: pricesField,
    rateLimit: shownIf(since('hasShortForms'), rateLimit),
    reuseAnswers: field.flag(
      'Reuse Responses',
      'Whether a retried task reuses the responses that its earlier attempts paid for. They are cached in Redis, normally until the task ends. Requests that serve several tasks are not cached.',
      { default: true },
    ),
    maxOutputTokens: field.number(
      'Max Output Tokens',
      'Response length to reserve when the model has no Maximum Number of Tokens. If not set, the rate limit starts with 4,096 tokens and a budget with 16,384.',
      { ...inRange('maxOutputTokens'), hint: 'Only an estimate. It does not truncate responses.' },
    ),
    tenant: field.text(
      'Tenant',
      "Tenant to charge in cost reports, tenant budgets and Max Share per Tenant. Defaults to the task's tenant, or else the item's.",
      {
        default: `=${TENANT_OF_ITEM}`,
        // A row's column named `tenant` must not take the place of its task's tenant.
        newDefault: { since: 'hasNewDefaults', value: '' },
      },
    ),
    charsPerToken: field.number(
      'Characters per Token',
      'Used to estimate the size of a prompt before it is sent. At 4, which suits English, other scripts count for more. Any other number applies to every character.',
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
  subtitle:
    '={{ [$parameter["options"]?.rateLimit, $parameter["rateLimit"]].map((name) => name?.value ?? name).find((name) => name) || "Automatic" }}',
  description: 'Adds shared rate limits, budgets and cost tracking to any chat model',
  defaults: { name: 'Rate-Limited Chat Model' },
  // Use the wide pane, because the default width truncates budget and price labels and hides the unit at their end.
  parameterPane: 'wide',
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
  documentationUrl: manualPage('reference/nodes/rate-limited-chat-model.md'),
  credentials: swarmCredentials,
  properties: propertiesOf(rateLimitedChatModelForm),
};
