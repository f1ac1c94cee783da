import type { ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import {
  type CallbackSettings,
  Consumer,
  type ConsumerEvents,
  describeSharing,
  type EmitEvent,
  type EventName,
  type FailedTask,
  formatError,
  howToMove,
  listDeadLettersCommand,
  memoize,
  rateLimiterFor,
  readCallbackSettings,
  SHORTAGE_REMEDIES,
  watchForShutdown,
} from '../../src/internal';
import type { OpenTrigger } from '../lib/activation/backgroundStart';
import { triggerIdOf } from '../lib/activation/startReport';
import { startTrigger } from '../lib/activation/startTrigger';
import { readBrokerSettings, readRedisSettings } from '../lib/forms/credentials';
import { describeFutile } from '../lib/executions/futileErrors';
import { reportDeadLetter } from '../lib/executions/reportDeadLetter';
import { n8nRuns } from '../lib/executions/runHost';
import { takeOverErrorWorkflow } from '../lib/executions/skipErrorWorkflow';
import { checkActivation } from '../lib/n8nInternals/checks';
import { refuseEngine2 } from '../lib/n8nInternals/runningExecution/engine';
import { WorkerWatch } from '../lib/workerCheck/watch';
import { nameIn } from '../lib/forms/queueFields';
import { noRateLimit } from '../lib/forms/rateLimitErrors';
import { describeLongSilence, throttledUnmatched } from './conversationWarnings';
import { checkMeteringForm } from './metering';
import { readConsumerSettings, readStoreInput } from './settings';

/** Consumes the queue of a published workflow. */
export async function consumeQueue(context: ITriggerFunctions): Promise<ITriggerResponse> {
  refuseEngine2(context);
  checkActivation(context);
  const queue = nameIn(context.getNodeParameter('queue', '')) || undefined;
  return await startTrigger(context, queue, () => prepareConsumer(context));
}

function prepareConsumer(context: ITriggerFunctions): OpenTrigger {
  const { conversation, spillLanes, ...settings } = readConsumerSettings(context);
  checkMeteringForm(context);
  const workflow = context.getWorkflow();
  const longSilence = conversation && describeLongSilence(conversation);
  if (longSilence)
    context.logger.warn(`Agent Swarm: queue "${settings.topology.queue}": ${longSilence}`);
  const { observe, findMistakes, readBounds } = new WorkerWatch(context, settings.topology.queue);
  watchForShutdown();
  const log = logEvents(context, settings.topology.queue, settings.isPrefetchAutomatic);
  const deadLettered = takeOverErrorWorkflow(context)
    ? (failed: FailedTask) => reportDeadLetter(context, failed)
    : undefined;
  const options = {
    settings,
    conversation,
    spillLanes,
    storesInput: readStoreInput(context),
    reloadCredentials: {
      broker: () => readBrokerSettings(context),
      redis: () => readRedisSettings(context),
    },
    host: { ...n8nRuns(context, observe), deadLettered, findMistakes, readBounds },
    workflow: { name: workflow.name ?? '', id: workflow.id },
    trigger: triggerIdOf(context),
    node: context.getNode().name,
    instance: context.getInstanceId(),
    callbacks: callbackSettings(context),
  };
  return async (readServers, connect, start) => {
    // `broker` is undefined if the credential has no RabbitMQ hosts. `readBrokerSettings` then throws an error that
    // tells the user to fill them in.
    const { redis, broker = await readBrokerSettings(context) } = await readServers();
    const { rateLimit } = settings;
    if (connect === 'fail_fast' && rateLimit && !rateLimit.initialLimits) {
      const known = await rateLimiterFor(redis).rateLimits.state(rateLimit.name);
      if (!known) throw noRateLimit(rateLimit.name);
    }
    const emit: EmitEvent = (name, event) => {
      log(name, event);
      if (name === 'ready') start.ready();
      if (name === 'unavailable') start.unavailable((event as ConsumerEvents['unavailable']).error);
    };
    return await Consumer.start({ ...options, redis, broker, emit, connect });
  };
}

/**
 * Reads the callback settings from the environment. Invalid settings are logged and disable callbacks, but do not stop
 * tasks from running.
 */
function callbackSettings({ logger }: ITriggerFunctions): CallbackSettings | undefined {
  try {
    const settings = readCallbackSettings(process.env);
    for (const { problem } of settings.clients ?? []) {
      if (problem)
        logger.error(`Agent Swarm: callbacks are disabled for an API client. ${problem}`);
    }
    return settings;
  } catch (error) {
    logger.error(`Agent Swarm: callbacks are disabled. ${formatError(error)}`);
    return undefined;
  }
}

/** Events that have no dedicated log message and are logged at warning level instead of debug level. */
const WARNINGS: readonly EventName[] = [
  'consumer_canceled',
  'callback_failed',
  'callbacks_lost',
  'end_unknown',
  'lease_lost',
  'lease_expired',
];

function logEvents({ logger }: ITriggerFunctions, queue: string, isAutomatic = false): EmitEvent {
  let problem = '';
  /** Logs each distinct problem once, not on every retry. */
  const warn = (text: string) => {
    if (problem !== text) logger.warn(`Agent Swarm: queue "${queue}": ${text}`);
    problem = text;
  };
  const warnOnce = memoize((text: string) => {
    logger.warn(`Agent Swarm: queue "${queue}": ${text}`);
    return true;
  });
  const logs: { readonly [N in EventName]?: (event: ConsumerEvents[N]) => void } = {
    unavailable: ({ server, error }) => warn(`${server}: ${error}`),
    // The details are part of the message, because n8n's default log format omits metadata.
    internal_error: (event) =>
      logger.warn(`Agent Swarm: internal_error in queue "${queue}": ${event.error}`, { ...event }),
    ready() {
      if (problem) logger.info(`Agent Swarm: queue "${queue}" is being consumed again`);
      problem = '';
    },
    prefetch_changed: ({ prefetch }) =>
      logger[isAutomatic ? 'debug' : 'info'](
        `Agent Swarm: queue "${queue}" now has prefetch ${prefetch}`,
      ),
    waiting_for_rate_limit({ rateLimit, why }) {
      if (why === 'unknown')
        warn(`tasks are waiting because rate limit "${rateLimit}" does not exist`);
    },
    outage_began: ({ error, credential }) =>
      logger.warn(
        `Agent Swarm: executions of queue "${queue}" keep failing: ${error}. The circuit breaker is open, so one task runs at a time until one succeeds.${credential ? ` Reconnect or correct the credential "${credential}".` : ''}`,
      ),
    futile_error: ({ node, remedy }) => warnOnce(describeFutile(node, remedy)),
    budget_hold: ({ text }) => logger.warn(`Agent Swarm: ${text}`),
    outage_ended: () =>
      logger.info(`Agent Swarm: executions of queue "${queue}" are succeeding again`),
    paused: ({ by }) =>
      logger.warn(`Agent Swarm: queue "${queue}" was paused${by ? ` by ${by}` : ''}`),
    resumed: () => logger.info(`Agent Swarm: queue "${queue}" was resumed`),
    lanes_exhausted: ({ reason }) =>
      warn(`no spill lane is available for a backlog. ${SHORTAGE_REMEDIES[reason]}`),
    queue_left: (left) => logger.warn(`Agent Swarm: ${describeLeft(left, queue)}`),
    not_resumed: ({ execution, error }) =>
      warn(
        `the tasks of execution ${execution} have finished, but the execution could not be resumed at Run in Parallel. ${error}`,
      ),
    path_unmatched: throttledUnmatched((text) =>
      logger.warn(`Agent Swarm: queue "${queue}": ${text}`),
    ),
    topology_restored: ({ names }) =>
      logger.warn(
        `Agent Swarm: queue "${queue}": redeclared after expiry or deletion: ${names.join(', ')}. Messages in a deleted queue are lost: agent-swarm doctor lists the retries among them.`,
      ),
    topology_missing: ({ names, reason }) =>
      warn(`missing in RabbitMQ: ${names.join(', ')}. ${reason}`),
    messages_reclaimed: ({ messages }) =>
      logger.info(`Agent Swarm: queue "${queue}": moved ${messages} undeliverable messages back`),
    queue_shared: ({ workflows }) =>
      logger.warn(`Agent Swarm: ${describeSharing(queue, workflows)}`),
  };
  return (name, event) => {
    const log = logs[name];
    if (log) return log(event);
    const level = WARNINGS.includes(name) ? 'warn' : 'debug';
    logger[level](`Agent Swarm: ${name} in queue "${queue}"`, { ...event });
  };
}

function describeLeft(left: ConsumerEvents['queue_left'], queue: string): string {
  const { waiting, deadLetters, isBound } = left;
  return [
    `this trigger has moved from queue "${left.queue}" to "${queue}".`,
    ...(isBound ? ['The previous queue still receives messages: remove its bindings.'] : []),
    ...(waiting > 0 ? [`It still holds ${waiting} tasks. ${howToMove(left.queue, queue)}`] : []),
    ...(deadLetters > 0
      ? [`It has ${deadLetters} dead letters: ${listDeadLettersCommand(left.queue)}`]
      : []),
  ].join(' ');
}
