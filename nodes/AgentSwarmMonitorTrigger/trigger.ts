import type { IDataObject, IRun, ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import {
  ALERT_TYPES,
  ALERT_TYPES_OF_1_2,
  checkAlertsNow,
  checkBroker,
  checkRedis,
  MINUTE_MS,
  Monitor,
  type MonitorEvent,
  monitorSchema,
  type MonitorSettings,
  needsBroker,
  type OutageState,
  type Servers,
  sleep,
  splitList,
  ValidationError,
} from '../../src/internal';
import { readServers } from '../lib/activation/servers';
import { triggerIdOf } from '../lib/activation/startReport';
import { startTrigger } from '../lib/activation/startTrigger';
import { refuseEngine2 } from '../lib/n8nInternals/runningExecution/engine';
import { isCancellation } from '../lib/n8nInternals/access/n8nTexts';
import { readBrokerSettings } from '../lib/forms/credentials';
import { nodeErrorOf } from '../lib/forms/errors';
import { behaviourOf } from '../lib/forms/versions';
import { propertiesOf, toSettings } from '../lib/forms/fields';
import { toFraction } from '../lib/forms/parameters';
import { retiredFields } from '../lib/forms/retiredFields';
import { ALL_ALERTS, monitorTriggerDescription } from './description';

/** A placeholder with all the fields of an alert, so that users can build a workflow while no alert is firing. */
const NO_ALERT = {
  alert: 'none',
  status: 'none',
  of: null,
  name: null,
  vhost: null,
  began_at: null,
  ended_at: null,
  lasted_seconds: null,
  value: null,
  limit: null,
  hint: '',
  page: null,
};

/**
 * Runs a manual test, which emits one item per current problem. Uses `manualTriggerFunction`, because n8n accepts items
 * only after `trigger()` has returned.
 */
export function testMonitor(context: ITriggerFunctions): ITriggerResponse {
  const settings = readMonitorSettings(context);
  return {
    async manualTriggerFunction() {
      try {
        const { alerts, checks } = await checkAlertsNow(
          settings,
          await serversToWatch(context, settings),
        );
        const text = `No problems found in ${checks} checks.`;
        context.emit(
          alerts.length > 0 ? toItems(context, alerts) : [[{ json: { text, ...NO_ALERT } }]],
        );
      } catch (error) {
        context.emitError(nodeErrorOf(context.getNode(), error));
      }
    },
  };
}

/**
 * Starts the monitor for a published workflow. If RabbitMQ or Redis is unavailable when a user publishes the workflow,
 * publishing fails. At any other time, an unavailable server raises an alert.
 */
export async function startMonitor(context: ITriggerFunctions): Promise<ITriggerResponse> {
  refuseEngine2(context);
  return await startTrigger(context, undefined, () => {
    const settings = readMonitorSettings(context);
    return async (servers, connect) => {
      // Reject an invalid credential: every check would fail without firing an alert.
      await servers()
        .then((read) => serversToWatch(context, settings, read))
        .catch((error: unknown) => {
          const { rejectsInvalidCredential } = behaviourOf(context.getNode());
          if (rejectsInvalidCredential && error instanceof ValidationError) throw error;
        });
      if (connect === 'fail_fast') {
        const { broker, redis } = await servers();
        await Promise.all([broker && checkBroker(broker), checkRedis(redis)]);
      }
      return openMonitor(context, settings);
    };
  });
}

/** @throws ValidationError if the credential has no RabbitMQ, but the settings need it */
async function serversToWatch(
  context: ITriggerFunctions,
  settings: MonitorSettings,
  read?: Servers,
): Promise<Servers> {
  const { redis, broker } = read ?? (await readServers(context));
  return {
    redis,
    broker: !broker && needsBroker(settings) ? await readBrokerSettings(context) : broker,
  };
}

function openMonitor(context: ITriggerFunctions, settings: MonitorSettings) {
  const closing = new AbortController();
  const monitor = new Monitor({
    settings,
    id: triggerIdOf(context),
    host: context.getInstanceBaseUrl(),
    servers: () => serversToWatch(context, settings),
    redisOutage: redisOutageOf(context),
    emit: (event) => startWorkflow(context, event, closing.signal),
    onCheck: logErrors(context),
  });
  const close = async () => {
    closing.abort();
    await monitor.close();
  };
  return { close };
}

/**
 * Converts alerts to items. If Dashboard URL is set, each item links to the dashboard screen that shows the problem.
 */
const toItems = (context: ITriggerFunctions, events: readonly MonitorEvent[]) => {
  const given = (path: string) => context.getNodeParameter(path, '') as string;
  const url = (given('pageUrl') || given('options.pageUrl')).replace(/\/$/, '');
  const screen = ({ alert, of, name }: MonitorEvent) => {
    if (alert === 'dead_letters') return `dead-letters?queue=${encodeURIComponent(name)}`;
    return of === 'budget' ? 'costs' : '';
  };
  return [
    events.map((event) => ({
      json: { ...event, page: url ? `${url}/${screen(event)}` : null } satisfies IDataObject,
    })),
  ];
};

/** The longest that n8n is expected to take to save a newly started execution to its database, in ms. */
const SAVED_MS = 60_000;

/**
 * Starts the workflow for an alert. Resolves when the execution has ended, or after `SAVED_MS`, by which time n8n has
 * saved it.
 */
async function startWorkflow(
  context: ITriggerFunctions,
  event: MonitorEvent,
  closing: AbortSignal,
): Promise<void> {
  context.logger.info(`Agent Swarm: ${event.text}`, { alert: event.alert });
  const done = context.helpers.createDeferredPromise<IRun>();
  context.emit(toItems(context, [event]), undefined, done);
  const ended = done.promise.then(() => undefined, ignoreCancellation);
  await Promise.race([ended, sleep(SAVED_MS, closing)]);
}

/**
 * Ignores the error of a cancelled execution: the execution did start, so the alert was delivered.
 *
 * @throws any other error, which means that n8n could not start the execution
 */
function ignoreCancellation(error: unknown): void {
  if (!isCancellation(error)) throw error;
}

/**
 * Keeps the start time of a Redis outage in the node's static data. n8n saves that data with each execution, so it
 * survives restarts and is visible to other main instances.
 */
function redisOutageOf(context: ITriggerFunctions): OutageState {
  const data = context.getWorkflowStaticData('node');
  return {
    get since() {
      return typeof data.redisAwaySince === 'number' ? data.redisAwaySince : undefined;
    },
    set since(at) {
      if (at === undefined) delete data.redisAwaySince;
      else data.redisAwaySince = at;
    },
  };
}

/** Logs each distinct error once, not after every check. */
function logErrors({ logger }: ITriggerFunctions): (error: string | undefined) => void {
  let last: string | undefined;
  return (error) => {
    if (error !== undefined && error !== last) {
      logger.warn(`Agent Swarm: a monitor check failed: ${error}`);
    }
    last = error;
  };
}

/** @throws ValidationError with the label of the field */
export function readMonitorSettings(context: ITriggerFunctions): MonitorSettings {
  const read = (name: string): unknown => context.getNodeParameter(name, null) ?? undefined;
  const values: Readonly<Record<string, unknown>> = {
    // n8n stores only the options that a user has added.
    ...(read('options') as object | undefined),
    watch: read('watch'),
    queues: read('queues'),
    rateLimits: read('rateLimits'),
  };
  const fields = [...propertiesOf(retiredFields), ...monitorTriggerDescription.properties];
  return toSettings(monitorSchema, fields, values, (take) => ({
    watch: take('watch', (chosen) => expandAll(context, chosen)),
    queues: take('queues', toNames),
    rateLimits: take('rateLimits', toNames),
    depth: take('maxWaitingTasks'),
    ageMs: take('maxTaskAgeMinutes', MINUTE_MS),
    beginMs: take('alertAfterSeconds', 1000),
    endMs: take('resolveAfterSeconds', 1000),
    endBelow: take('resolveBelowPercent', toFraction),
    quietMs: take('deadLettersResolvedAfterMinutes', MINUTE_MS),
    stalledMs: take('stalledAfterMinutes', MINUTE_MS),
    fullMs: take('rateLimitUsedUpAfterMinutes', MINUTE_MS),
    everyMs: take('checkIntervalSeconds', 1000),
  }));
}

/** Replaces All Alerts with the alerts that it stands for in the node's version, and keeps the other choices. */
function expandAll(context: ITriggerFunctions, chosen: unknown): unknown {
  const choices: unknown[] = [chosen].flat();
  if (!choices.includes(ALL_ALERTS)) return chosen;
  if (behaviourOf(context.getNode()).watchesEveryAlert) return ALERT_TYPES;
  return [
    ...new Set([...ALERT_TYPES_OF_1_2, ...ALERT_TYPES.filter((type) => choices.includes(type))]),
  ];
}

/** Splits a comma-separated string into names. An array, which an expression may return, is passed through. */
function toNames(value: unknown): unknown {
  return typeof value === 'string' ? splitList(value) : value;
}
