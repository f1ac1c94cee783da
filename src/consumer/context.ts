import type { CallbackSettings } from '../callbacks/urls';
import { ConversationRuns } from '../conversations/runs';
import { messageOf } from '../core/errors';
import { closeWithTimeout, retryWhileUnavailable } from '../core/retryWhileUnavailable';
import { movedAsTask } from '../deadLetters/movedDeadLetters';
import type { EmitEvent } from '../domain/events';
import type { RunHost } from '../domain/host';
import type {
  BrokerSettings,
  ConsumerSettings,
  ConversationSettings,
  RedisSettings,
} from '../domain/settings';
import type { WorkflowName } from '../domain/task';
import { TaskPayloads } from '../payloads/taskPayloads';
import { QueueCounters } from '../queues/counters';
import type { WaitForRedis } from '../redis/client';
import { signerOf } from '../redis/signingKeys';
import { TaskLeases } from '../tasks/leases';
import type { PendingOutcomes } from '../tasks/pendingOutcomes';
import type { RetryReleaser } from '../tasks/retryCopies';
import {
  type Admission,
  type AdmissionOptions,
  createAdmission,
} from './admission/createAdmission';
import { dispatchJoins, followOutcomes, type JoinsPart } from './background';
import { ConversationCollector } from './collector';
import { ControlWatcher } from './controlWatcher';
import { Deliveries, type DeliveriesContext } from './deliveries';
import { HandBack } from './handBack';
import { AutoPrefetch } from './prefetch/autoPrefetch';
import { RunBatcher, type RunContext, startRuns } from './runs';
import type { SessionContext } from './sources';
import { createSettlement, type SettlementPartOptions } from './settlement/createSettlement';
import { IdWriter } from '../tasks/ids/idWriter';
import { ListWriter } from '../tasks/lists/listWriter';

export interface ConsumerStart {
  readonly settings: ConsumerSettings;
  /** How messages are grouped into conversations. If absent, each message is a separate task. */
  readonly conversation?: ConversationSettings | undefined;
  /** How many overflow queues (`SpillLane`) the consumer may use, from 0 to 64. Defaults to `DEFAULT_SPILL_LANES`. */
  readonly spillLanes?: number | undefined;
  /** Whether Redis keeps a masked excerpt of each task's input, and a title taken from it. Off by default. */
  readonly storesInput?: boolean | undefined;
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  /** Functions that reload the credentials when a server rejects the login, so that passwords can be rotated. */
  readonly reloadCredentials?: {
    readonly broker: () => Promise<BrokerSettings>;
    readonly redis: () => Promise<RedisSettings>;
  };
  readonly host: RunHost;
  /** The trigger's workflow, which is named in the failure details of dead letters. */
  readonly workflow: WorkflowName;
  /**
   * The trigger's ID, used to look up the RabbitMQ bindings that the trigger created earlier. Triggers without an ID
   * share one list of bindings.
   */
  readonly trigger?: string;
  /** ID of the n8n installation. Needed because the same workflow may be published in several installations. */
  readonly instance?: string;
  readonly emit: EmitEvent;
  /** The callback allowlists and secrets. If absent, no callbacks are sent. */
  readonly callbacks?: CallbackSettings | undefined;
  /** What `start` does when a server is unavailable or rejects the request: throw (`fail_fast`) or keep retrying. */
  readonly connect: 'fail_fast' | 'retry_forever';
}

/** The components of a consumer. They last for the consumer's lifetime, across reconnects. */
export interface ConsumerContext extends DeliveriesContext, SessionContext {
  readonly joins: JoinsPart;
  readonly pendingOutcomes: PendingOutcomes;
  readonly retryReleaser: RetryReleaser;
  /** Stops every component and flushes the queue's counters to Redis. */
  stop(): Promise<void>;
}

export type ConsumerContextOptions = Omit<ConsumerStart, 'redis' | 'connect'> &
  Pick<
    SettlementPartOptions,
    'redis' | 'queueId' | 'deadQueueId' | 'delayRoute' | 'hasDeadLetter' | 'guard'
  > &
  Pick<AdmissionOptions, 'backlogCapacity' | 'tenantWindowMs'>;

/** The options shared by all components of a consumer. */
interface PartOptions extends ConsumerContextOptions {
  readonly queue: string;
  readonly waitForRedis: WaitForRedis;
  readonly ids: IdWriter;
  readonly lists: ListWriter;
  /** Called when Redis is unavailable. */
  readonly onUnavailable: (error: unknown) => void;
}

/** Creates the components of a consumer and wires them together. */
export function createConsumerContext(given: ConsumerContextOptions): ConsumerContext {
  const options = partOptions(given);
  const { settings, redis, queue, queueId, host, emit, waitForRedis, onUnavailable } = options;
  let running = 0;
  const queueCounters: QueueCounters = new QueueCounters(redis, queueId, () => ({
    running,
    all: deliveries.inFlight.size,
    oldestSentAt: admission.backlog.oldestSentAt,
  }));
  const settled: DeliveriesContext['settled'] = (messageId, result) => {
    queueCounters.settled(messageId, result);
    emit('settled', { messageId, result });
  };
  const controls = new ControlWatcher({ ...options, onTrial: () => admission.outageGate.hurry() });
  const taskLeases = new TaskLeases(
    redis,
    queueId,
    settings,
    host.remote === true,
    onUnavailable,
    options,
    () => controls.lateMs,
  );
  const payloads = new TaskPayloads(redis, settings, waitForRedis, onUnavailable);
  const runs = createRuns(options, taskLeases);
  controls.onChange((isPaused) => runs.runBatcher.setPaused(isPaused));
  const isOutage = () => admission.outageGate.isOutage;
  const settling = createSettlement({ ...options, payloads, queueCounters, isOutage });
  const admission: Admission = createAdmission({
    ...options,
    taskLeases,
    queueCounters,
    groupProgress: settling.groupProgress,
    prefetch: () => autoPrefetch.prefetch,
  });
  const autoPrefetch = createAutoPrefetch(options, admission);
  const outcomes = followOutcomes(options, taskLeases, settling, settled);
  const joins = dispatchJoins(options, settling);

  const path: DeliveriesContext = {
    settings,
    waitForRedis,
    emit,
    slots: admission.slots,
    waitingRoom: admission.waitingRoom,
    leasedGates: admission.leasedGates,
    payloads,
    lists: options.lists,
    runs,
    settlement: settling.settlement,
    callbacks: settling.callbacks,
    conversationRuns: new ConversationRuns(redis, queueId, waitForRedis),
    settled,
    begins() {
      running += 1;
      return () => (running -= 1);
    },
    inFlightChanged: () => queueCounters.changed(),
    verified: (delivery, signal) =>
      waitForRedis(async () => {
        const { vhost } = options.broker;
        const verified = await runs.signer.verified(delivery);
        settling.callbacks.reportUnverified(delivery, verified);
        return await movedAsTask(verified, redis, { queue, vhost });
      }, signal),
    ran(result, startedAt) {
      queueCounters.ran(result, performance.now() - startedAt);
      const end = result.kind === 'ended' ? result.end.kind : result.kind;
      if (end === 'succeeded' || end === 'complete') autoPrefetch.succeeded(startedAt);
    },
  };
  const deliveries: Deliveries = new Deliveries(path);
  const { conversation } = options;
  const conversations =
    conversation &&
    new ConversationCollector({
      ...{ ...options, conversation, payloads, deliveries },
      settlement: settling.settlement,
      publish: (message, signal) => settling.publisher.newTask(message, signal),
    });
  return {
    ...path,
    redis,
    queueId,
    backlog: admission.backlog,
    deliveries,
    conversations,
    autoPrefetch,
    joins,
    pendingOutcomes: outcomes.pendingOutcomes,
    retryReleaser: settling.retryReleaser,
    controls,
    handBack: new HandBack({
      ...options,
      isInFlight: (tag) => deliveries.isInFlight(tag),
      isUnwinding: () => deliveries.inFlight.size > running,
    }),
    async stop() {
      conversations?.scheduler.close();
      for (const part of [joins, outcomes, settling, admission, taskLeases]) part.stop();
      await Promise.all([
        closeWithTimeout(controls.stop()),
        queueCounters.stop(),
        options.lists.stop(),
      ]);
    },
  };
}

function partOptions(options: ConsumerContextOptions): PartOptions {
  const onUnavailable = (error: unknown) =>
    options.emit('unavailable', { server: 'redis', error: messageOf(error) });
  return {
    ...options,
    queue: options.settings.topology.queue,
    ids: new IdWriter(options.redis, options.queueId, options.settings),
    lists: new ListWriter(options),
    onUnavailable,
    waitForRedis: (operation, signal) =>
      retryWhileUnavailable(operation, { signal, refused: 'wait', onUnavailable }),
  };
}

function createAutoPrefetch(
  { settings, queueId, workflow, emit }: PartOptions,
  { slots, outageGate, rateLimits }: Admission,
): AutoPrefetch {
  return new AutoPrefetch({
    rateLimits,
    rateLimit: settings.rateLimit?.name,
    queueId,
    workflowId: workflow.id ?? '',
    min: settings.batchSize,
    max: settings.prefetch,
    inFlight: () => slots.taken,
    isOutage: () => outageGate.isOutage,
    changed(prefetch) {
      slots.wakeAll();
      emit('prefetch_changed', { prefetch });
    },
  });
}

function createRuns(
  { settings, redis, queueId, host, emit }: PartOptions,
  taskLeases: TaskLeases,
): RunContext {
  const runBatcher: RunBatcher = new RunBatcher(
    settings.batchSize,
    settings.batchWaitMs,
    (runs) => void startRuns(host, runs, () => runBatcher.isClosed),
  );
  return { settings, queueId, emit, signer: signerOf(redis), taskLeases, runBatcher };
}
