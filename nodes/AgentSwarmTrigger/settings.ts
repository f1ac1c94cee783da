import type { ITriggerFunctions } from 'n8n-workflow';

import {
  asNumber,
  checkDepth,
  cleanText,
  DAY_MS,
  HOUR_MS,
  isObject,
  MAX_AUTOMATIC_PREFETCH,
  MINUTE_MS,
  parseJson,
  readFlag,
  readNumber,
  splitList,
  triggerSchema,
  type TriggerSettings,
  ValidationError,
} from '../../src/internal';
import { n8nSetting } from '../lib/n8nInternals/access/environment';
import { propertiesOf, type Take, toSettings } from '../lib/forms/fields';
import { readDataSchema } from '../lib/forms/schemas';
import { isAutomatic } from '../lib/forms/parallelTasks';
import { KIB, toFraction } from '../lib/forms/parameters';
import { nameIn, requiredName } from '../lib/forms/queueFields';
import { readLimits, readRateLimitName } from '../lib/forms/rateLimitFields';
import { retiredFields } from '../lib/forms/retiredFields';
import { behaviourOf, defaultOf } from '../lib/forms/versions';
import { graphOf } from '../lib/n8nInternals/runData/nodeRuns';
import { queueForm } from './description';
import { readFormValues } from './formValues';
import { consumerOptions } from './options';
import { readParameter, readPath } from './pathFields';
import { checkStepOptions } from './stepOptions';

const FIELDS = propertiesOf({ ...retiredFields, ...queueForm, ...consumerOptions });

/**
 * Converts the trigger's form to engine settings. All parameters are read once at startup; n8n restarts the trigger
 * when its node changes.
 *
 * @throws ValidationError with the label of the invalid field
 */
export function readConsumerSettings(context: ITriggerFunctions): TriggerSettings {
  const values = readFormValues(context);
  checkStepOptions(context.getNode(), graphOf(context).nodes);
  const isPrefetchAutomatic = isAutomatic(context.getNode(), values.prefetch) || undefined;
  return toSettings(triggerSchema, FIELDS, values, (take) => ({
    topology: {
      queue: take('queue', requiredName('Enter the name of the queue to consume.')),
      mode: take('topology'),
      exchange: nameIn(values.exchange) === '' ? undefined : readExchange(take),
      deadExchange: take('deadExchange', (name) => nameIn(name) || undefined),
      deadQueue: take('deadQueue', nameIn),
    },
    message: {
      format: take('messageFormat', unlessBlank),
      taskIdFrom: take('taskIdFrom', readPath),
      intentFrom: take('intentFrom', readPath),
      intent: take('intent', unlessBlank),
      maxBytes: take('maxMessageKib', KIB),
    },
    conversation: nameIn(values.conversationFrom)
      ? {
          from: take('conversationFrom', readPath),
          textFrom: take('textFrom', readPath),
          quietMs: take('silenceSeconds', 1000),
          maxWaitMs: take('longestWaitSeconds', 1000),
          maxMessages: take('mostMessages'),
          ifRunning: take('ifMessageComes'),
        }
      : undefined,
    dataSchema: take('dataSchema', (schema, label) =>
      readDataSchema(context, readJson(schema, label), take('cleanData')),
    ),
    prefetch: isPrefetchAutomatic ? MAX_AUTOMATIC_PREFETCH : take('prefetch'),
    isPrefetchAutomatic,
    batchSize: take('batchSize'),
    batchWaitMs: take('batchWaitMs'),
    runsResends: behaviourOf(context.getNode()).runsResends,
    batchesPerTenant: behaviourOf(context.getNode()).batchesPerTenant,
    leaseMs: take('leaseDurationSeconds', 1000),
    taskTimeoutMs: take('taskTimeoutMinutes', MINUTE_MS),
    brokerTimeoutMs: take('brokerTimeoutMinutes', MINUTE_MS),
    maxCrashes: take('maxCrashes'),
    deduplicationMs: take('deduplicationHours', HOUR_MS),
    deadLetterPayloadMs: take('deadLetterPayloadDays', DAY_MS),
    drainMs: shutdownMs(),
    retry: {
      ifRunFails: take('ifRunFails'),
      attempts: take('maxAttempts'),
      retriesQuickly: take('quickRetries') ?? defaultOf(context.getNode(), 'quickRetries'),
      baseMs: take('initialBackoffSeconds', 1000),
      factor: take('backoffMultiplier'),
      capMs: take('maxBackoffMinutes', MINUTE_MS),
      nonRetryableStatuses: take('nonRetryableStatuses', readStatuses),
      skipsFutile: behaviourOf(context.getNode()).skipsFutileRetries,
      atDailyQuota: take('atDailyQuota') ?? defaultOf(context.getNode(), 'atDailyQuota'),
      snoozes: take('maxSnoozes'),
      maxSnoozeMs: take('maxSnoozeHours', HOUR_MS),
    },
    waitLimitMs: take('maxWaitHours', HOUR_MS),
    holdMs: take('maxHoldSeconds', 1000),
    ifKeyReused: take('ifKeyReused'),
    rateLimit:
      'rateLimit' in values
        ? {
            name: take('rateLimit', readRateLimitName),
            use: take('mode'),
            maxPerTask: take('maxSharePercent', toFraction),
            estimate: {
              requests: take('requests'),
              input: take('inputTokens'),
              output: take('outputTokens'),
            },
            initialLimits: take('initialLimits', readLimits),
          }
        : undefined,
    lanes: take('fairQueues'),
    spillLanes: take('spillLanes'),
    priorities: take('priorities'),
    weights: take('tenantWeights', readWeights),
    tenantFrom: take('tenantFrom'),
    tenantAtOnce: take('tenantAtOnce', unlessBlank),
    tenantPerMinute: take('tenantPerMinute', unlessBlank),
  }));
}

export function readStoreInput(context: ITriggerFunctions): boolean {
  return (
    behaviourOf(context.getNode()).storesInput &&
    (readFlag(readParameter(context, 'options.storeInput'), 'Store Input') ?? true)
  );
}

/** Returns the Test JSON for a manual test, or undefined if Test Data selects another source. */
export function readTestJson(context: ITriggerFunctions): unknown {
  return context.getNodeParameter('testData', 'message') === 'json'
    ? readJson(context.getNodeParameter('testJson'), 'Test JSON', parseJson)
    : undefined;
}

export const isTestDataAutomatic = (context: ITriggerFunctions): boolean =>
  behaviourOf(context.getNode()).testsWithSamples &&
  context.getNodeParameter('testData', 'auto') === 'auto';

/** n8n's default for `N8N_GRACEFUL_SHUTDOWN_TIMEOUT`. */
const GRACE_SECONDS = 30;
/** The part of the grace period that is reserved for n8n's own shutdown after its triggers have closed. */
const SPARE_SECONDS = 5;

/**
 * Returns how long a closing trigger may wait for running executions. This must fit within n8n's grace period, after
 * which the process exits.
 */
function shutdownMs(): number {
  const grace = Number(n8nSetting('N8N_GRACEFUL_SHUTDOWN_TIMEOUT') ?? GRACE_SECONDS);
  return Math.min(Math.max(0, (grace || GRACE_SECONDS) - SPARE_SECONDS), 600) * 1000;
}

const unlessBlank = (value: unknown) => value || undefined;

function readExchange(take: Take) {
  const headers = take('bindingHeaders', readJson);
  return {
    name: take('exchange', nameIn),
    type: take('exchangeType'),
    bindings: take('routingKeys', (keys = '#') =>
      nameIn(keys)
        .split(',')
        .map((key) => ({ routingKey: key.trim(), headers })),
    ),
  };
}

/**
 * Parses Non-Retryable HTTP Statuses. A cleared field yields an empty list rather than the default, so every status is
 * retried.
 */
function readStatuses(list: unknown, label: string): unknown[] | undefined {
  if (list === undefined) return undefined;
  const parts: unknown[] = typeof list === 'string' ? splitList(list, /[,;\s]/) : [list].flat();
  return parts.flatMap((part) => readNumber(part, label) ?? []);
}

/**
 * Parses Tenant Weights and normalises the tenant names. If several keys normalise to the same name, the key that is
 * already normalised wins.
 */
function readWeights(given: unknown, label: string): unknown {
  const weights = readJson(given, label);
  if (!isObject(weights)) return weights;
  return Object.fromEntries(
    Object.entries(weights).map(([written, weight]) => {
      const tenant = cleanText(written);
      return [tenant, asNumber(Object.hasOwn(weights, tenant) ? weights[tenant] : weight)];
    }),
  );
}

function readJson(given: unknown, field: string, parse: (text: string) => unknown = JSON.parse) {
  let value: unknown;
  try {
    value = typeof given === 'string' ? parse(given) : given;
  } catch {
    throw new ValidationError(
      field,
      'is not JSON',
      'Enter a JSON object, such as {"key": "value"}.',
    );
  }
  return checkDepth(field, value);
}
