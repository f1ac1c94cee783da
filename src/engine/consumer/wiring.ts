import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import { readStrain } from '../../base/core/strain';
import type { EmitEvent } from '../../base/domain/events';
import type { RunHost } from '../../base/domain/host';
import type {
  BrokerSettings,
  ConsumerSettings,
  ConversationSettings,
  RedisSettings,
} from '../../base/domain/settings';
import type { WorkflowName } from '../../base/domain/task';
import { Ranks } from '../../base/messages/rank';
import type { WaitForRedis } from '../../base/redis/client';
import { renewalJob } from '../../base/redis/renewer';
import { signerOf } from '../../base/redis/signingKeys';
import { RateLimits } from '../../llm/rateLimiter/rateLimits';
import type { CallbackSettings } from '../callbacks/urls';
import { Mailboxes } from '../conversations/mailbox';
import { ConversationRuns } from '../conversations/runs';
import { ConversationScheduler } from '../conversations/scheduler';
import { movedAsTask } from '../deadLetters/movedDeadLetters';
import { GroupProgress } from '../groups/progress';
import { TaskPayloads } from '../payloads/taskPayloads';
import { QueueCounters } from '../queues/counters';
import { takeSignals } from '../queues/signals';
import { CancelCheck } from '../tasks/cancel/cancelCheck';
import { executionStopsJob } from '../tasks/cancel/stopRequests';
import { IdWriter } from '../tasks/lifecycle/idWriter';
import { TaskLeases } from '../tasks/lifecycle/leases';
import { SetAside } from '../tasks/lifecycle/setAside';
import { ListWriter } from '../tasks/lists/listWriter';
import {
  type Admission,
  type AdmissionOptions,
  createAdmission,
} from './admission/createAdmission';
import { OutageGate } from './admission/outageGate';
import { ConversationCollector } from './delivery/conversationCollector';
import { Deliveries, type DeliveriesContext } from './delivery/deliveries';
import { RunBatcher, type RunContext, startRuns } from './delivery/runs';
import { joinsJob, outcomesJob, resumesJob } from './followUp';
import { AutoPrefetch } from './session/autoPrefetch';
import { ControlWatcher } from './session/controlWatcher';
import { HandBack } from './session/handBack';
import { PrefetchCeiling } from './session/prefetchCeiling';
import type { SessionContext } from './session/sources';
import {
  createSettlement,
  type SettlementPart,
  type SettlementPartOptions,
} from './settlement/createSettlement';
import type { SettlementPublisher } from './settlement/settlementPublisher';
import { type JobName, redisErrorReporter, type TriggerJobs } from './setup/jobTable';

export interface ConsumerStart {
  readonly settings: ConsumerSettings;
  /** How messages are grouped into conversations. If absent, each message is a separate task. */
  readonly conversation?: ConversationSettings | undefined;
  /** How many overflow queues the consumer may use, from 0 to 64. Defaults to `DEFAULT_OVERFLOW_QUEUES`. */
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
  /** The name of the trigger's node. */
  readonly node?: string;
  /** The ID of the n8n installation. It tells apart the same workflow in installations that share Redis. */
  readonly instance?: string;
  readonly emit: EmitEvent;
  /** The callback allowlists and secrets. If absent, no callbacks are sent. */
  readonly callbacks?: CallbackSettings | undefined;
  /** What `start` does when a server is unavailable or rejects the request: throw (`fail_fast`) or keep retrying. */
  readonly connect: 'fail_fast' | 'retry_forever';
}

/** The components of a consumer. They last for the consumer's lifetime, across reconnects. */
export interface ConsumerContext extends DeliveriesContext, SessionContext {
  readonly publisher: SettlementPublisher;
}

export type ConsumerContextOptions = Omit<ConsumerStart, 'redis' | 'connect'> &
  Pick<
    SettlementPartOptions,
    'redis' | 'queueId' | 'deadQueueId' | 'delayRoute' | 'hasDeadLetter' | 'guard'
  > &
  Pick<AdmissionOptions, 'backlogCapacity' | 'tenantWindowMs'> & { readonly jobs: TriggerJobs };

/**
 * Creates the components of a consumer, and starts their background jobs. Each step uses only what the steps before it
 * have created.
 */
export function createConsumerContext(options: ConsumerContextOptions): ConsumerContext {
  const { redis, queueId, jobs, workflow, node = '' } = options;
  const stores = createStores(options);
  const pacing = createPacing(options, stores);
  const { autoPrefetch, controls } = pacing;
  const taskLeases = new TaskLeases({
    ...options,
    ...stores,
    isQueued: options.host.remote === true,
    lateMs: () => controls.lateMs,
  });
  const admission = createAdmission({
    ...options,
    ...stores,
    taskLeases,
    outageGate: pacing.outageGate,
    instance: options.instance,
    owner: { via: 'initial_limits', workflow, node },
    prefetch: () => autoPrefetch.slots,
  });
  const settling = createSettlement({
    ...options,
    ...stores,
    queue: options.settings.topology.queue,
    isOutage: () => pacing.outageGate.isOutage,
    offerRetrial: (task, retry) => pacing.outageGate.retrials.offer(task, retry),
    postponed: admission.postponed,
    reachedQuota: (leased, error) => admission.holdGate.reachedQuota(leased, error),
    sendCallbacks: () => jobs.request('callbacks'),
  });
  const parts: Parts = { stores, pacing, taskLeases, admission, settling };

  const running = { count: 0 };
  const path = createDeliveryPath(options, parts, running);
  const deliveries = new Deliveries(path);
  const handBack = new HandBack({
    ...options,
    isInFlight: (tag) => deliveries.isInFlight(tag),
    isUnwinding: () => deliveries.inFlight.size > running.count,
  });
  const conversations = startConversations(options, parts, deliveries);
  startRetrials(options, pacing, deliveries);
  startJobs(options, parts, path.settled, () => ({
    running: running.count,
    all: deliveries.inFlight.size,
  }));

  const { publisher } = settling;
  return {
    ...path,
    redis,
    queueId,
    jobs,
    deliveries,
    conversations,
    autoPrefetch,
    controls,
    handBack,
    publisher,
  };
}

/** The components that read and write the queue's data in Redis, and the retry for an unavailable Redis. */
interface Stores {
  readonly waitForRedis: WaitForRedis;
  readonly onUnavailable: (error: unknown) => void;
  readonly ids: IdWriter;
  readonly cancelCheck: CancelCheck;
  readonly lists: ListWriter;
  readonly queueCounters: QueueCounters;
  readonly payloads: TaskPayloads;
  readonly setAside: SetAside;
  readonly groupProgress: GroupProgress;
  readonly rateLimits: RateLimits;
}

function createStores(options: ConsumerContextOptions): Stores {
  const { settings, redis, queueId, emit, jobs } = options;
  const onUnavailable = redisErrorReporter(emit);
  const waitForRedis: WaitForRedis = (operation, signal) =>
    retryWhileUnavailable(operation, { signal, refused: 'wait', onUnavailable });
  return {
    waitForRedis,
    onUnavailable,
    ids: new IdWriter(redis, queueId, settings),
    cancelCheck: new CancelCheck(redis, queueId, settings.deduplicationMs),
    lists: new ListWriter({ ...options, flushIn: (ms) => jobs.request('lists', ms) }),
    queueCounters: new QueueCounters(redis, queueId, (ms) => jobs.request('counters', ms)),
    payloads: new TaskPayloads(redis, settings, waitForRedis, onUnavailable),
    setAside: new SetAside(redis, queueId, waitForRedis),
    groupProgress: new GroupProgress(
      redis,
      { refused: 'wait', onUnavailable },
      settings.deadLetterPayloadMs,
    ),
    rateLimits: new RateLimits(redis),
  };
}

/** What slows or stops the whole consumer: an outage, a pause, and the prefetch. */
interface Pacing {
  readonly outageGate: OutageGate;
  readonly controls: ControlWatcher;
  readonly autoPrefetch: AutoPrefetch;
}

function createPacing(options: ConsumerContextOptions, { rateLimits }: Stores): Pacing {
  const { settings, redis, queueId, host, workflow, emit, jobs } = options;
  const requestJob = (name: JobName) => jobs.request(name);
  const outageGate = new OutageGate({ settings, redis, queueId, emit, requestJob });
  const controls = new ControlWatcher({ redis, queueId, emit, onTrial: () => outageGate.hurry() });
  const rateLimit = settings.rateLimit?.name;
  const ceiling = new PrefetchCeiling({
    host,
    rateLimits,
    readStrain,
    reserves: settings.rateLimit?.use === 'reserve' ? rateLimit : undefined,
    batchSize: settings.batchSize,
    takeSignals: () => takeSignals(redis, queueId),
  });
  const autoPrefetch = new AutoPrefetch({
    rateLimits,
    queueId,
    isOutage: () => outageGate.isOutage,
    rateLimit,
    automatic: settings.isPrefetchAutomatic
      ? { ceiling, requestJob: () => requestJob('prefetch') }
      : undefined,
    workflowId: workflow.id ?? '',
    min: settings.batchSize,
    max: settings.prefetch,
    changed: (prefetch) => emit('prefetch_changed', { prefetch }),
  });
  return { outageGate, controls, autoPrefetch };
}

interface Parts {
  readonly stores: Stores;
  readonly pacing: Pacing;
  readonly taskLeases: TaskLeases;
  readonly admission: Admission;
  readonly settling: SettlementPart;
}

function createRuns(
  { settings, redis, queueId, host, emit }: ConsumerContextOptions,
  { taskLeases, pacing: { autoPrefetch, controls } }: Parts,
): RunContext {
  const runBatcher = new RunBatcher(
    settings,
    () => autoPrefetch.prefetch,
    (runs, batcher) => void startRuns(host, runs, batcher),
  );
  controls.onChange((isPaused) => runBatcher.setPaused(isPaused));
  return { settings, queueId, emit, signer: signerOf(redis), taskLeases, runBatcher };
}

/**
 * Returns what a delivery needs on its way from decoding to settlement.
 *
 * @param running counts the tasks that are running
 */
function createDeliveryPath(
  options: ConsumerContextOptions,
  parts: Parts,
  running: { count: number },
): DeliveriesContext {
  const { settings, broker, redis, queueId, emit } = options;
  const { waitForRedis, setAside, cancelCheck, payloads, lists, queueCounters } = parts.stores;
  const { driver, leasedGates, holdGate } = parts.admission;
  const { settlement, callbacks } = parts.settling;
  const { queue } = settings.topology;
  const runs = createRuns(options, parts);
  return {
    settings,
    waitForRedis,
    emit,
    driver,
    setAside,
    cancelCheck,
    ranks: new Ranks(),
    leasedGates,
    holdGate,
    payloads,
    lists,
    runs,
    settlement,
    callbacks,
    conversationRuns: new ConversationRuns(redis, queueId, waitForRedis),
    settled(messageId, result) {
      queueCounters.settled(messageId, result);
      emit('settled', { messageId, result });
    },
    begins() {
      running.count += 1;
      return () => (running.count -= 1);
    },
    inFlightChanged() {
      queueCounters.changed();
      parts.pacing.autoPrefetch.wake();
    },
    verified: (delivery, signal) =>
      waitForRedis(async () => {
        const verified = await runs.signer.verified(delivery);
        callbacks.reportUnverified(delivery, verified);
        return await movedAsTask(verified, redis, { queue, vhost: broker.vhost });
      }, signal),
    ran(result, startedAt) {
      queueCounters.ran(result, performance.now() - startedAt);
      const end = result.kind === 'ended' ? result.end.kind : result.kind;
      if (end === 'succeeded' || end === 'complete') parts.pacing.autoPrefetch.succeeded(startedAt);
    },
  };
}

/** Starts to collect and answer conversations. Returns undefined if the trigger has none. */
function startConversations(
  options: ConsumerContextOptions,
  { stores, settling: { settlement, publisher } }: Parts,
  deliveries: Deliveries,
): ConversationCollector | undefined {
  const { settings, conversation, redis, queueId, emit, jobs } = options;
  if (!conversation) return undefined;
  const { queue } = settings.topology;
  const mailboxes = new Mailboxes({ settings, conversation, redis, queueId });
  const collector = new ConversationCollector({
    ...options,
    ...stores,
    conversation,
    mailboxes,
    deliveries,
    settlement,
    onCollected: () => jobs.request('conversations'),
  });
  const publish = publisher.newTask.bind(publisher);
  jobs.add(
    'conversations',
    new ConversationScheduler({ conversation, redis, queue, queueId, emit, mailboxes, publish }),
  );
  return collector;
}

function startRetrials(
  { settings, jobs }: ConsumerContextOptions,
  { outageGate, controls }: Pacing,
  deliveries: Deliveries,
): void {
  if (!settings.retry.retriesQuickly) return;
  const nothing = (): void => undefined;
  const job = outageGate.retrials.job(async (copy, signal) =>
    controls.isPaused
      ? undefined
      : await deliveries.process(copy, { ack: nothing, restart: nothing, signal }),
  );
  jobs.add('retrials', job);
}

/** @param countInFlight returns how many deliveries are in flight, and how many of them are running */
function startJobs(
  options: ConsumerContextOptions,
  { stores, pacing, taskLeases, admission, settling }: Parts,
  settled: DeliveriesContext['settled'],
  countInFlight: () => { running: number; all: number },
): void {
  const { settings, host, jobs } = options;
  const { cancelCheck, lists, queueCounters } = stores;
  const { driver, holdGate } = admission;
  jobs.addAll({
    ...admission.jobs,
    ...settling.jobs,
    controls: pacing.controls.job(),
    cancellations: cancelCheck.job(() =>
      Promise.all([driver.dropCanceled(), taskLeases.cancelCovered(host.reportsStarts === true)]),
    ),
    outage: pacing.outageGate.job(),
    publications: host.wasPublished && holdGate.publicationsJob(host.wasPublished),
    leases: renewalJob(taskLeases, settings.leaseMs / 3),
    outcomes: outcomesJob(options, taskLeases, settling, settled),
    joins: joinsJob(options, settling.publisher),
    executionStops: executionStopsJob(options),
    resumes: resumesJob(options),
    lists: lists.flushJob(),
    listRepair: lists.repairJob(),
    counters: queueCounters.job(() => ({
      ...countInFlight(),
      oldestSentAt: driver.oldestSentAt,
      bottleneck: pacing.autoPrefetch.bottleneck,
    })),
  });
}
