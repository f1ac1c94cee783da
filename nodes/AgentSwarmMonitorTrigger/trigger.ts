import type { IDataObject, IRun, ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import {
  ALERT_TYPES,
  checkAlertsNow,
  checkBroker,
  checkRedis,
  Monitor,
  type MonitorEvent,
  monitorSchema,
  type MonitorSettings,
  type OutageState,
  sleep,
  splitList,
  ValidationError,
} from '../../src';
import { readServers } from '../activation/servers';
import { triggerIdOf } from '../activation/startReport';
import { startTrigger } from '../activation/startTrigger';
import { refuseEngine2 } from '../internals/engine';
import { isCancellation } from '../internals/execution';
import { nodeErrorOf } from '../shared/errors';
import { isVersion3 } from '../shared/versions';
import { propertiesOf, toSettings } from '../shared/fields';
import { MINUTE_MS, toFraction } from '../shared/parameters';
import { retiredFields } from '../shared/retiredFields';
import { ALL_ALERTS, monitorTriggerDescription } from './description';

/** All fields of an item, so that a workflow can be built while there are no problems. */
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

/** A test execution: one item for each current problem. n8n accepts items only after `trigger()` has returned. */
export function testMonitor(context: ITriggerFunctions): ITriggerResponse {
  const settings = readMonitorSettings(context);
  return {
    async manualTriggerFunction() {
      try {
        const { alerts, checks } = await checkAlertsNow(settings, await readServers(context));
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
 * Runs the monitor of a published workflow. Unavailable servers are an error only while a user publishes it; later they
 * are an alert.
 */
export async function startMonitor(context: ITriggerFunctions): Promise<ITriggerResponse> {
  refuseEngine2(context);
  return await startTrigger(context, undefined, () => {
    const settings = readMonitorSettings(context);
    return async (servers, connect) => {
      // Reject an invalid credential, such as one without RabbitMQ Hosts: every check would fail without firing an alert.
      await servers().catch((error: unknown) => {
        if (isVersion3(context) && error instanceof ValidationError) throw error;
      });
      if (connect === 'fail_fast') {
        const { broker, redis } = await servers();
        await Promise.all([checkBroker(broker), checkRedis(redis)]);
      }
      return openMonitor(context, settings);
    };
  });
}

function openMonitor(context: ITriggerFunctions, settings: MonitorSettings) {
  const closing = new AbortController();
  const monitor = new Monitor({
    settings,
    id: triggerIdOf(context),
    host: context.getInstanceBaseUrl(),
    servers: () => readServers(context),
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

/** Each with the address of the screen that shows the problem, if the page's own address is known. */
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

/** n8n has saved an execution in its database by then, however long it runs, ms. */
const SAVED_MS = 60_000;

/** Resolves when the execution has ended, or n8n has certainly saved it. */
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
 * A canceled execution has started, so its event is not lost.
 *
 * @throws any other error, which kept n8n from starting it
 */
function ignoreCancellation(error: unknown): void {
  if (!isCancellation(error)) throw error;
}

/**
 * Stored in the static data of the node. n8n saves it with each execution, so it survives restarts and is known to
 * other mains.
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
    watch: take('watch', (chosen) => ([chosen].flat().includes(ALL_ALERTS) ? ALERT_TYPES : chosen)),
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

/** An expression may return an array. */
function toNames(value: unknown): unknown {
  return typeof value === 'string' ? splitList(value) : value;
}
