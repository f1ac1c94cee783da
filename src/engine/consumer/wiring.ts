import { retryWhileUnavailable } from '../../base/core/retryWhileUnavailable';
import type { EmitEvent } from '../../base/domain/events';
import type { RunHost } from '../../base/domain/host';
import type { TaskOutcome } from '../../base/domain/outcome';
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
import { TaskPayloads } from '../payloads/taskPayloads';
import { QueueCounters } from '../queues/counters';
import { CancelCheck } from '../tasks/cancel/cancelCheck';
import { executionStopsJob } from '../tasks/cancel/stopRequests';
import { IdWriter } from '../tasks/lifecycle/idWriter';
import { TaskLeases } from '../tasks/lifecycle/leases';
import { SetAside } from '../tasks/lifecycle/setAside';
import { ListWriter } from '../tasks/lists/listWriter';
import { type AdmissionOptions, createAdmission } from './admission/createAdmission';
import { OutageGate } from './admission/outageGate';
import { ConversationCollector } from './delivery/conversationCollector';
import { Deliveries, type DeliveriesContext } from './delivery/deliveries';
import { RunBatcher, type RunContext, startRuns } from './delivery/runs';
import { joinsJob, outcomesJob, resumesJob } from './followUp';
import { AutoPrefetch } from './session/autoPrefetch';
import { ControlWatcher } from './session/controlWatcher';
import { HandBack } from './session/handBack';
import type { SessionContext } from './session/sources';
import { createSettlement, type SettlementPartOptions } from './settlement/createSettlement';
import type { SettlementPublisher } from './settlement/settlementPublisher';
import { redisErrorReporter, type TriggerJobs } from './setup/jobTable';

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
  readonly publisher: SettlementPublisher;
}

export type ConsumerContextOptions = Omit<ConsumerStart, 'redis' | 'connect'> &
  Pick<
    SettlementPartOptions,
    'redis' | 'queueId' | 'deadQueueId' | 'delayRoute' | 'hasDeadLetter' | 'guard'
  > &
  Pick<AdmissionOptions, 'backlogCapacity' | 'tenantWindowMs'> & { readonly jobs: TriggerJobs };

/** Creates the components of a consumer, each after those that it depends on, and starts their background jobs. */
export function createConsumerContext(options: ConsumerContextOptions): ConsumerContext {
  const { settings, conversation, broker, redis, queueId, host, workflow, emit, jobs } = options;
  const { queue } = settings.topology;
  const onUnavailable = redisErrorReporter(emit);
  const waitForRedis: WaitForRedis = (operation, signal) =>
    retryWhileUnavailable(operation, { signal, refused: 'wait', onUnavailable });

  const ids = new IdWriter(redis, queueId, settings);
  const cancelCheck = new CancelCheck(redis, queueId, settings.deduplicationMs);
  const lists = new ListWriter({
    settings,
    redis,
    queueId,
    workflow,
    storesInput: options.storesInput,
    flushIn: (ms) => jobs.request('lists', ms),
  });
  const queueCounters = new QueueCounters(redis, queueId, (ms) => jobs.request('counters', ms));
  const payloads = new TaskPayloads(redis, settings, waitForRedis, onUnavailable);
  const requestJob = () => jobs.request('outage');
  const outageGate = new OutageGate({ settings, redis, queueId, emit, requestJob });
  const isOutage = () => outageGate.isOutage;
  const controls = new ControlWatcher({ redis, queueId, emit, onTrial: () => outageGate.hurry() });
  const taskLeases = new TaskLeases({
    settings,
    redis,
    queueId,
    ids,
    lists,
    cancelCheck,
    isQueued: host.remote === true,
    lateMs: () => controls.lateMs,
  });
  const runs = createRuns(options, taskLeases, () => autoPrefetch.prefetch);
  controls.onChange((isPaused) => runs.runBatcher.setPaused(isPaused));
  const settling = createSettlement({
    settings,
    broker,
    redis,
    queue,
    queueId,
    host,
    workflow,
    emit,
    waitForRedis,
    onUnavailable,
    ids,
    lists,
    payloads,
    queueCounters,
    isOutage,
    reloadCredentials: options.reloadCredentials,
    deadQueueId: options.deadQueueId,
    callbacks: options.callbacks,
    delayRoute: options.delayRoute,
    hasDeadLetter: options.hasDeadLetter,
    guard: options.guard,
    postponed(task, outcome): Promise<TaskOutcome> {
      if (outcome.needsSlot) admission.waiterGate?.postponed(task);
      return admission.budgetGate.postponed(task, outcome);
    },
    sendCallbacks: () => jobs.request('callbacks'),
  });
  const { settlement, publisher, groupProgress, callbacks } = settling;
  const rateLimits = new RateLimits(redis);
  const autoPrefetch = new AutoPrefetch({
    rateLimits,
    queueId,
    isOutage,
    rateLimit: settings.rateLimit?.name,
    workflowId: workflow.id ?? '',
    min: settings.batchSize,
    max: settings.prefetch,
    changed: (prefetch) => emit('prefetch_changed', { prefetch }),
  });
  const setAside = new SetAside(redis, queueId, waitForRedis);
  const admission = createAdmission({
    setAside,
    settings,
    redis,
    queueId,
    emit,
    waitForRedis,
    ids,
    cancelCheck,
    taskLeases,
    queueCounters,
    groupProgress,
    outageGate,
    rateLimits,
    owner: { via: 'initial_limits', workflow, node: options.node ?? '' },
    instance: options.instance,
    backlogCapacity: options.backlogCapacity,
    tenantWindowMs: options.tenantWindowMs,
    prefetch: () => autoPrefetch.prefetch,
  });
  const { driver, leasedGates, budgetGate } = admission;

  let running = 0;
  const path: DeliveriesContext = {
    settings,
    waitForRedis,
    emit,
    driver,
    setAside,
    cancelCheck,
    ranks: new Ranks(),
    leasedGates,
    budgetGate,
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
      running += 1;
      return () => (running -= 1);
    },
    inFlightChanged: () => queueCounters.changed(),
    verified: (delivery, signal) =>
      waitForRedis(async () => {
        const verified = await runs.signer.verified(delivery);
        callbacks.reportUnverified(delivery, verified);
        return await movedAsTask(verified, redis, { queue, vhost: broker.vhost });
      }, signal),
    ran(result, startedAt) {
      queueCounters.ran(result, performance.now() - startedAt);
      const end = result.kind === 'ended' ? result.end.kind : result.kind;
      if (end === 'succeeded' || end === 'complete') autoPrefetch.succeeded(startedAt);
    },
  };
  const deliveries = new Deliveries(path);
  const handBack = new HandBack({
    settings,
    redis,
    queueId,
    isInFlight: (tag) => deliveries.isInFlight(tag),
    isUnwinding: () => deliveries.inFlight.size > running,
  });

  let conversations: ConversationCollector | undefined;
  if (conversation) {
    const mailboxes = new Mailboxes({ settings, conversation, redis, queueId });
    conversations = new ConversationCollector({
      settings,
      conversation,
      redis,
      queueId,
      emit,
      waitForRedis,
      onUnavailable,
      mailboxes,
      ids,
      cancelCheck,
      payloads,
      deliveries,
      settlement,
      onCollected: () => jobs.request('conversations'),
    });
    const publish = publisher.newTask.bind(publisher);
    jobs.add(
      'conversations',
      new ConversationScheduler({ conversation, redis, queue, queueId, emit, mailboxes, publish }),
    );
  }
  jobs.addAll({
    ...admission.jobs,
    ...settling.jobs,
    controls: controls.job(),
    cancellations: cancelCheck.job(() =>
      Promise.all([driver.dropCanceled(), taskLeases.cancelCovered(host.reportsStarts === true)]),
    ),
    outage: outageGate.job(),
    publications: host.wasPublished && budgetGate.publicationsJob(host.wasPublished),
    leases: renewalJob(taskLeases, settings.leaseMs / 3),
    outcomes: outcomesJob(options, taskLeases, settling, path.settled),
    joins: joinsJob(options, publisher),
    executionStops: executionStopsJob(options),
    resumes: resumesJob(options),
    lists: lists.flushJob(),
    listRepair: lists.repairJob(),
    counters: queueCounters.job(() => ({
      running,
      all: deliveries.inFlight.size,
      oldestSentAt: driver.oldestSentAt,
    })),
  });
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

function createRuns(
  { settings, redis, queueId, host, emit }: ConsumerContextOptions,
  taskLeases: TaskLeases,
  prefetch: () => number,
): RunContext {
  const runBatcher: RunBatcher = new RunBatcher(
    settings,
    prefetch,
    (runs) => void startRuns(host, runs, () => runBatcher.isClosed),
  );
  return { settings, queueId, emit, signer: signerOf(redis), taskLeases, runBatcher };
}
