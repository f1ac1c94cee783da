import { Callbacks } from '../../callbacks/callbacks';
import { type CallbackSettings, NO_CALLBACKS } from '../../callbacks/urls';
import { type AgentSwarmError, messageOf } from '../../../base/core/errors';
import type { Job } from '../../../base/core/jobs';
import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import { currentTime } from '../../../base/core/time';
import { DeadLetterIndex } from '../../deadLetters/deadLetterIndex';
import { failedTaskOf } from '../../deadLetters/failedTask';
import type { EmitEvent } from '../../../base/domain/events';
import type { RunHost } from '../../../base/domain/host';
import type { RetryLater, RunError, TaskOutcome } from '../../../base/domain/outcome';
import {
  type BrokerSettings,
  type ConsumerSettings,
  declaredDelayMs,
} from '../../../base/domain/settings';
import type { RetryMessage, Task, WorkflowName } from '../../../base/domain/task';
import type { QuotaVerdict } from '../../../base/domain/waits';
import type { GroupProgress } from '../../groups/progress';
import { releaseOf } from '../../../base/messages/release';
import { extendResult, loadResult } from '../../payloads/resultPayloads';
import type { TaskPayloads } from '../../payloads/taskPayloads';
import type { QueueCounters } from '../../queues/counters';
import { roundDelay } from '../../../base/rabbitmq/delayQueues';
import { isMissing } from '../../../base/rabbitmq/errors';
import { type ConfirmingPublisher, withPublisher } from '../../../base/rabbitmq/publisher';
import { deadQueue } from '../../../base/rabbitmq/topology';
import { type RedisClient, type WaitForRedis, withClient } from '../../../base/redis/client';
import { signerOf } from '../../../base/redis/signingKeys';
import { callbackFollowersJob, deriveSuccessorKey } from '../../tasks/outcomes/callbackFollowers';
import { releasedRetriesJob } from '../../tasks/lifecycle/retryCopies';
import { TaskStateStore } from '../../tasks/lifecycle/taskState';
import { WaitNodePoller } from '../../tasks/execution/waitNodePoller';
import { readContinuation } from '../../tasks/steps/continuation';
import { hasten, mayHasten } from './quickRetries';
import { decideNextState, reconsider, type RetryContext, waitsForQuota } from './retryPolicy';
import { type LeasedTask, Settlement } from './settle';
import { SettlementPublisher, type SettlementPublisherOptions } from './settlementPublisher';
import type { IdWriter } from '../../tasks/lifecycle/idWriter';
import type { ListWriter } from '../../tasks/lists/listWriter';
import { errorOf } from '../../../base/failures/classify';

export interface SettlementPartOptions {
  readonly settings: ConsumerSettings;
  readonly broker: BrokerSettings;
  readonly reloadCredentials?: { readonly broker: () => Promise<BrokerSettings> };
  readonly redis: RedisClient;
  readonly queue: string;
  readonly queueId: string;
  /** ID of the dead-letter queue. */
  readonly deadQueueId: string;
  readonly host: RunHost;
  readonly workflow: WorkflowName;
  readonly callbacks?: CallbackSettings | undefined;
  readonly payloads: TaskPayloads;
  readonly queueCounters: QueueCounters;
  readonly ids: IdWriter;
  readonly lists: ListWriter;
  readonly groupProgress: GroupProgress;
  readonly delayRoute: SettlementPublisherOptions['delayRoute'];
  readonly waitForRedis: WaitForRedis;
  readonly emit: EmitEvent;
  /** Called when Redis is unavailable. */
  onUnavailable(error: unknown): void;
  /** Restores missing queues, exchanges and bindings. */
  readonly guard?:
    { request(): void; readonly restoring: Promise<unknown> | undefined } | undefined;
  /** Whether a dead letter is in the dead-letter queue. With `orRemoved`, also true if it was replayed or discarded. */
  hasDeadLetter(id: string, orRemoved: boolean): Promise<boolean>;
  isOutage(): boolean;
  readonly offerRetrial: (task: Task, retry: RetryMessage) => void;
  /** Tells admission that a node has postponed a task, so that other tasks can wait too. Returns the outcome to apply. */
  readonly postponed: (task: Task, outcome: RetryLater) => Promise<TaskOutcome>;
  /** Tells admission that a daily quota has failed a task, so that it holds the other tasks too. */
  reachedQuota(leased: LeasedTask, error: RunError): Promise<QuotaVerdict | undefined>;
  /** Runs the job `callbacks` now. */
  sendCallbacks(): void;
}

/** The components that act on a task's result: state changes, retries, dead letters, fan-out groups and callbacks. */
export interface SettlementPart {
  readonly settlement: Settlement;
  readonly publisher: SettlementPublisher;
  readonly groupProgress: GroupProgress;
  readonly callbacks: Callbacks;
  readonly waitNodePoller: WaitNodePoller;
  readonly jobs: Partial<
    Record<'callbacks' | 'callbackFollowers' | 'waitNodePoller' | 'releasedRetries', Job>
  >;
}

export function createSettlement(options: SettlementPartOptions): SettlementPart {
  const { settings, redis, queue, queueId, host, workflow, emit } = options;
  const { waitForRedis, ids, lists, groupProgress } = options;
  const onBrokerUnavailable = (error: AgentSwarmError) => {
    emit('unavailable', { server: 'rabbitmq', error: error.message });
    if (isMissing(error)) options.guard?.request();
  };
  const publisher = createPublisher(options, onBrokerUnavailable);
  const callbacks = new Callbacks({
    settings: options.callbacks ?? NO_CALLBACKS,
    redis,
    queue,
    queueId,
    emit,
    waitForRedis,
    requestJob: options.sendCallbacks,
    deriveSuccessorKey: (...task) => deriveSuccessorKey(redis, ...task),
    async loadResult(stored, keepMs) {
      await extendResult(redis, stored, keepMs);
      return await loadResult(redis, stored);
    },
  });
  const waitLimitMs = roundDelay(settings.waitLimitMs);
  const waitNodePoller = createWaitNodePoller(options, waitLimitMs);
  const retryContextOf = ({ task, attemptInfo }: LeasedTask): RetryContext => ({
    task,
    attemptInfo,
    policy: settings.retry,
    isOutage: options.isOutage(),
    isEarly: releaseOf(task)?.cause === 'outage_ended',
    now: currentTime(),
    random: Math.random(),
  });
  const settlement = new Settlement({
    redis,
    queue,
    queueId,
    workflow,
    taskState: new TaskStateStore({
      redis,
      queueId,
      waitForRedis,
      ids,
      lists,
      recordTtlMs: 2 * settings.deduplicationMs,
      deadJournalMs: settings.deadLetterPayloadMs,
      expectsOutputs: host.reportsOutputs,
    }),
    publisher,
    groupProgress,
    callbacks,
    payloads: options.payloads,
    waitLimitMs,
    declaredDelayMs: declaredDelayMs(settings),
    postponed: options.postponed,
    async reachedQuota(leased, result) {
      const error = errorOf(result);
      if (!error || !waitsForQuota(error, settings.retry)) return undefined;
      return await options.reachedQuota(leased, error);
    },
    decideNextState(result, leased, quota) {
      const { node = workflow.name, remedy } = errorOf(result) ?? {};
      if (remedy) emit('futile_error', { node, remedy });
      return decideNextState(result, { ...retryContextOf(leased), quota });
    },
    reconsider: (next, start, leased) => reconsider(next, start, retryContextOf(leased)),
    async hasten(next, leased) {
      const given = retryContextOf(leased);
      if (!mayHasten(next, given)) return next;
      const found = await waitForRedis(() => readContinuation(redis, queueId, leased.lease));
      return hasten(next, found, given);
    },
    offerRetrial: options.offerRetrial,
    hasDeadLetter: (id, orRemoved) =>
      retryWhileUnavailable(() => options.hasDeadLetter(id, orRemoved), {
        refused: 'wait',
        onUnavailable: onBrokerUnavailable,
      }),
    suspendUntilResumed: (key, untilMs) => waitForRedis(() => waitNodePoller.add(key, untilMs)),
  });
  const jobs = {
    callbacks: callbacks.job(),
    callbackFollowers: callbacks.mayCall
      ? callbackFollowersJob(redis, queueId, callbacks)
      : undefined,
    waitNodePoller,
    releasedRetries: releasedRetriesJob({
      redis,
      queueId,
      leaseMs: settings.leaseMs,
      publish: (task, retry) => publisher.retry(task, retry),
    }),
  };
  return { settlement, publisher, groupProgress, callbacks, waitNodePoller, jobs };
}

function createPublisher(
  options: SettlementPartOptions,
  onUnavailable: (error: AgentSwarmError) => void,
): SettlementPublisher {
  const { settings, broker, redis, queue, delayRoute, payloads } = options;
  const signer = signerOf(redis);
  const deadLetterIndex = new DeadLetterIndex(withClient(redis), options.deadQueueId);
  // The publisher is pooled: all nodes in this process with the same credential share its connection.
  const usePublisher = <T>(use: (publisher: ConfirmingPublisher) => Promise<T>) =>
    withPublisher(broker, use, options.reloadCredentials?.broker);
  const { topology } = settings;
  const common = { onBlocked: onUnavailable, verifyOnly: topology.mode === 'verify' };
  const forDeadLetter = { ...common, destination: deadQueue(topology) };
  return new SettlementPublisher({
    publisher: {
      async publish(message) {
        if (options.guard?.restoring) await options.guard.restoring;
        const how = message.exchange === topology.deadExchange ? forDeadLetter : common;
        await usePublisher((one) => one.publish(signer.sign(message), how));
      },
      checkExchange: (name) => usePublisher((one) => one.checkExchange(name)),
    },
    queue,
    deadExchange: topology.deadExchange,
    delayRoute,
    payloads,
    onUnavailable,
    async indexDeadLetter(message) {
      const { messageId, properties, ...signed } = signer.sign(message);
      const deadLetter = { ...signed, properties: { ...properties, messageId } };
      // Ignore errors: a dead letter that is missing from the index is added when the index is next read.
      await deadLetterIndex.add(deadLetter).catch(() => undefined);
    },
    async announce(message, delivery) {
      await options.host.deadLettered?.(failedTaskOf(message, delivery));
    },
  });
}

function createWaitNodePoller(options: SettlementPartOptions, waitLimitMs: number): WaitNodePoller {
  const { settings, redis, queueId, host, queueCounters, emit } = options;
  return new WaitNodePoller({
    redis,
    queueId,
    host,
    waitLimitMs,
    everyMs: settings.leaseMs / 3,
    endUnknown(key, execution) {
      queueCounters.endUnknown();
      emit('end_unknown', { key, execution });
    },
    unreadable(execution, error) {
      const message = `the record of execution ${execution} cannot be read: ${messageOf(error)}`;
      emit('internal_error', { messageId: undefined, error: message });
    },
  });
}
