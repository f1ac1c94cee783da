import type { IExecuteFunctions, ILoadOptionsFunctions, INodeListSearchResult } from 'n8n-workflow';

import {
  isBlank,
  type LimitsOwner,
  rateLimiterFor,
  type RateLimitLimits,
  rateLimitSchema,
  readFlag,
  ValidationError,
} from '../../../src/internal';
import { readRedisSettings } from './credentials';
import { field, propertiesOf, toSettings } from './fields';
import { toFraction } from './parameters';
import { matching, requiredName, withListErrors } from './queueFields';
import { retiredLimits } from './retiredFields';

const DEFAULTS = rateLimitSchema.parse({});

/**
 * How long a request may wait for its rate limit by default. The value is well below the default Task Timeout of 25
 * minutes, so that a task can wait more than once. Exceeding Task Timeout costs the task an attempt, but exceeding this
 * wait does not.
 */
export const MAX_WAIT_MINUTES = 10;

/**
 * A Rate Limit field in which the user types a name or picks an existing rate limit. The node's `listSearch` methods
 * must include `searchRateLimits`.
 */
export const rateLimitField = field.locator('Rate Limit', 'searchRateLimits', {
  placeholder: 'e.g. openai-gpt-6-luna',
  description:
    'Name of the rate limit, usually one per API key and model. All nodes that use this name share it.',
});

/**
 * The request and token limits, most used first. Each row has the label, parameter name, period, metric, and a
 * description of what is counted.
 */
export const AMOUNTS = [
  ['Requests per Minute', 'requestsPerMinute', 'minute', 'requests', 'LLM requests'],
  ['Tokens per Minute', 'tokensPerMinute', 'minute', 'total', 'input and output tokens'],
  ['Input Tokens per Minute', 'inputTokensPerMinute', 'minute', 'input', 'prompt tokens'],
  ['Output Tokens per Minute', 'outputTokensPerMinute', 'minute', 'output', 'response tokens'],
  ['Requests per Day', 'requestsPerDay', 'day', 'requests', 'LLM requests'],
  ['Tokens per Day', 'tokensPerDay', 'day', 'total', 'input and output tokens'],
  ['Input Tokens per Day', 'inputTokensPerDay', 'day', 'input', 'prompt tokens'],
  ['Output Tokens per Day', 'outputTokensPerDay', 'day', 'output', 'response tokens'],
] as const;

/** The fields of the Limits collection, most used first. A limit applies only if the user adds it. */
const limitFields = {
  ...Object.fromEntries(
    AMOUNTS.filter(([, name]) => !(name in retiredLimits)).map(
      ([label, name, span, metric, counted]) => [
        name,
        field.number(
          label,
          `Maximum ${counted} ${span === 'day' ? 'in any 24 hours' : 'per minute. A burst can exceed it unless Strict is on.'}`,
          {
            min: 1,
            default: (span === 'day' ? 10_000 : 60) * (metric === 'requests' ? 1 : 1000),
          },
        ),
      ],
    ),
  ),
  maxConcurrentCalls: field.number(
    'Max Concurrent Calls',
    'Maximum LLM requests in flight, for providers that limit concurrency',
    { min: 1, max: 100000, default: 10 },
  ),
  adaptiveConcurrency: field.flag(
    'Adaptive Concurrency',
    'Whether to lower concurrency after a 429 response and raise it again while requests succeed. Max Concurrent Calls and limits that the provider reports take precedence.',
    { default: true },
  ),
  maxTenantSharePercent: field.number(
    'Max Share per Tenant (Percent)',
    'Share of each per-minute limit, and of Max Concurrent Calls, that one tenant may use. A single request may exceed the share.',
    { min: 0.1, max: 100, default: DEFAULTS.tenantShare * 100 },
  ),
  strict: field.flag(
    'Strict',
    'Whether to apply the per-minute limits to every 60-second window. Each request then reserves its longest possible response, which leaves part of a token limit unused. If off, requests follow the capacity that the provider reports.',
  ),
};

/** Builds the form collection in which users enter request and token limits. `readLimits` parses its value. */
export const limitsField = (displayName: string, description: string) =>
  field.collection(displayName, limitFields, { placeholder: 'Add rate limit', description });

export const limitsIfNewField = limitsField(
  'Initial Limits',
  'Limits for a new rate limit. An existing one keeps its limits; change them with Rate Limit: Create or Update.',
);

/**
 * Parses the request and token limits that a user entered in the form. Returns undefined if no limit was added.
 *
 * @throws ValidationError naming the field by its label
 */
export function readLimits(given: unknown): RateLimitLimits | undefined {
  const form = Object.fromEntries(
    Object.entries(given ?? {}).filter(([, value]) => value !== null),
  );
  if (Object.keys(form).length === 0) return undefined;
  const fields = propertiesOf({ ...limitFields, ...retiredLimits });
  // A number field that the user added can be blank only if its expression returned no value. Reject that rather than
  // silently dropping the limit.
  const unset = fields.find(
    ({ name, type }) => type === 'number' && name in form && isBlank(form[name]),
  );
  if (unset) {
    const remedy = 'Correct the expression, or make it return null for no limit.';
    throw new ValidationError(
      unset.displayName,
      'has an expression that returned no value',
      remedy,
    );
  }
  return toSettings(rateLimitSchema, fields, form, (take) => {
    const amounts = (span: 'minute' | 'day') =>
      Object.fromEntries(
        AMOUNTS.filter(([, , each]) => each === span).map(
          ([, name, , metric]) => [metric, take(name)] as const,
        ),
      );
    return {
      minute: amounts('minute'),
      day: amounts('day'),
      calls: take('maxConcurrentCalls'),
      strict: take('strict'),
      tenantShare: take('maxTenantSharePercent', toFraction),
      guardMs: take('safetyMarginSeconds', 1000),
      adaptive: take('adaptiveConcurrency', (adaptive, label) =>
        readFlag(adaptive, label) === false ? null : undefined,
      ),
    };
  });
}

/** Returns the running node as the owner of the limits that it sets. */
export function limitsOwnerOf(
  context: Pick<IExecuteFunctions, 'getWorkflow' | 'getNode'>,
  via: LimitsOwner['via'],
): LimitsOwner {
  const { id, name = '' } = context.getWorkflow();
  return { via, workflow: { id, name }, node: context.getNode().name };
}

/** Reads the name in a `rateLimitField`, and throws if it is empty. */
export const readRateLimitName = requiredName(
  'Enter the name of a rate limit, or choose one from the list.',
);

/** Lists the existing rate limits for the dropdown of `rateLimitField`. */
export async function searchRateLimits(
  this: ILoadOptionsFunctions,
  filter?: string,
): Promise<INodeListSearchResult> {
  return await withListErrors(this, 'rate limits', async () =>
    matching(await rateLimiterFor(await readRedisSettings(this)).rateLimits.names(), filter),
  );
}
