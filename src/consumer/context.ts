import { type CallbackSettings, NO_CALLBACKS } from '../callbacks/urls';
import { Callbacks } from '../callbacks/callbacks';
import { type AgentSwarmError, messageOf } from '../core/errors';
import { retryWhileUnavailable } from '../core/retryWhileUnavailable';
import type {
  BrokerSettings,
  ConsumerSettings,
  ConversationSettings,
  RedisSettings,
} from '../domain/settings';
import type { EmitEvent } from '../domain/events';
import type { RunHost } from '../domain/host';
import type { SettleResult, WorkflowName } from '../domain/task';
import { currentTime } from '../core/time';
import { DeadLetterIndex } from '../deadLetters/deadLetterIndex';
import { executionResumer, installationId, sharedDispatcher } from '../groups/continuation';
import { JoinDispatcher, joinPublisher } from '../groups/joins';
import { GroupProgress } from '../groups/progress';
import { roundDelay } from '../rabbitmq/delayQueues';
import { type ConfirmingPublisher, withPublisher } from '../rabbitmq/publisher';
import { RateLimits } from '../rateLimiter/rateLimits';
import { reservationRenewer } from '../rateLimiter/waitForCapacity';
import type { RedisClient, WaitForRedis } from '../redis/client';
import { signerOf } from '../redis/signingKeys';
import { subscribeToOutcomes } from '../tasks/reportOutcome';
import { AutoPrefetch } from './prefetch/autoPrefetch';
import { Conversations } from './conversations';
import { QueueCounters } from '../queues/counters';
import { TaskLeases } from '../tasks/leases';
import { movedAsTask } from '../deadLetters/movedDeadLetters';
import { OutageGate } from './admission/outageGate';
import { TaskPayloads } from '../payloads/taskPayloads';
import { RateLimitGate } from './admission/rateLimitGate';
import { decideNextState } from './settlement/retryPolicy';
import { RunBatcher, startRuns } from './runs';
import { Settlement } from './settlement/settle';
import {
  SettlementPublisher,
  type SettlementPublisherOptions,
} from './settlement/settlementPublisher';
import { TaskStateStore } from '../tasks/taskState';
import { Deliveries, type DeliveriesContext } from './deliveries';
import type { SessionContext } from './session';
import { WaitingRoom } from './admission/waitingRoom';
import { PendingOutcomes } from '../tasks/pendingOutcomes';
import { WaitingTasks } from '../tasks/waitingTasks';

export interface ConsumerStart {
  readonly settings: ConsumerSettings;
  /** Which messages belong together. Without it each is a task of its own. */
  readonly conversation?: ConversationSettings | undefined;
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  /** Read the credentials again when a server refuses the user: passwords are rotated. */
  readonly reloadCredentials?: {
    readonly broker: () => Promise<BrokerSettings>;
    readonly redis: () => Promise<RedisSettings>;
  };
  readonly host: RunHost;
  /** For the failure context of dead letters. */
  readonly workflow: WorkflowName;
  /** Id by which a trigger finds the bindings that it made before. Those without one count as the same trigger. */
  readonly trigger?: string;
  /** Id of the n8n installation, because the same workflow may be published in several. */
  readonly instance?: string;
  readonly emit: EmitEvent;
  /** Without them nobody is called back. */
  readonly callbacks?: CallbackSettings | undefined;
  /** `fail_fast`: start() throws when a server is unavailable or refuses. `retry_forever`: it keeps trying. */
  readonly connect: 'fail_fast' | 'retry_forever';
}

/** The parts of a consumer. They live as long as it does, across reconnects. */
export interface ConsumerContext extends DeliveriesContext, SessionContext {
  /** One for the joins of this queue, and one for waiting executions. */
  readonly joinDispatchers: readonly Pick<JoinDispatcher, 'request' | 'stop'>[];
  readonly pendingOutcomes: PendingOutcomes;
  /** Stops timers and writes the last counts. */
  stop(): Promise<void>;
}

export interface ConsumerContextOptions extends Omit<ConsumerStart, 'redis' | 'connect'> {
  readonly redis: RedisClient;
  readonly queueId: string;
  /** Id of the dead-letter queue. */
  readonly deadQueueId: string;
  readonly delayRoute: SettlementPublisherOptions['delayRoute'];
  /** Whether a dead letter is in the dead-letter queue. */
  hasDeadLetter(id: string): Promise<boolean>;
}

export function createConsumerContext(options: ConsumerContextOptions): ConsumerContext {
  const { settings, broker, redis, queueId, host, emit, workflow } = options;
  const { queue, deadExchange } = settings.topology;
  const redisUnavailable = (error: unknown) =>
    emit('unavailable', { server: 'redis', error: messageOf(error) });
  const brokerUnavailable = (error: AgentSwarmError) =>
    emit('unavailable', { server: 'rabbitmq', error: error.message });
  const waitForRedis: WaitForRedis = (operation, signal) =>
    retryWhileUnavailable(operation, { signal, refused: 'wait', onUnavailable: redisUnavailable });
  // What most parts need.
  const common = {
    settings,
    redis,
    queueId,
    queue,
    waitForRedis,
    emit,
    onUnavailable: redisUnavailable,
  };

  // Entering: leases, and where deliveries wait for them.
  const isQueued = host.remote === true;
  const taskLeases = new TaskLeases(redis, queueId, settings, isQueued, redisUnavailable);
  let running = 0;
  const queueCounters: QueueCounters = new QueueCounters(redis, queueId, () => ({
    running,
    all: deliveries.inFlight.size + (conversations?.length ?? 0),
  }));
  const waitingRoom: WaitingRoom = new WaitingRoom({
    ...common,
    taskLeases,
    queueCounters,
    prefetch: () => autoPrefetch.prefetch,
  });

  // Being admitted: outages and rate limits.
  const outageGate = new OutageGate({ ...common, retry: settings.retry });
  const rateLimits = new RateLimits(redis);
  const { rateLimit } = settings;
  const reservations = reservationRenewer(rateLimits, redisUnavailable);
  const rateLimitGate =
    rateLimit &&
    new RateLimitGate({
      rateLimit,
      rateLimiter: { rateLimits, reservations },
      queueId,
      waits: (key, why) => emit('waiting_for_rate_limit', { key, rateLimit: rateLimit.name, why }),
    });
  const autoPrefetch = new AutoPrefetch({
    ...common,
    rateLimits,
    rateLimit: rateLimit?.name,
    workflowId: workflow.id ?? '',
    min: settings.batchSize,
    max: settings.prefetch,
    inFlight: () => waitingRoom.slots.taken,
    isOutage: () => outageGate.isOutage,
    changed(prefetch) {
      waitingRoom.slots.wakeAll();
      emit('prefetch_changed', { prefetch });
    },
  });

  // Running.
  const signer = signerOf(redis);
  const payloads = new TaskPayloads(redis, settings, waitForRedis, redisUnavailable);
  const runBatcher: RunBatcher = new RunBatcher(
    settings.batchSize,
    settings.batchWaitMs,
    (runs) => void startRuns(host, runs, () => runBatcher.isClosed),
  );

  // Settling.
  const usePublisher = <T>(use: (publisher: ConfirmingPublisher) => Promise<T>) =>
    withPublisher(broker, use, options.reloadCredentials?.broker);
  const deadLetterIndex = new DeadLetterIndex((operation) => operation(redis), options.deadQueueId);
  const publisher = new SettlementPublisher({
    ...common,
    // The pool shares the connection with every node of this process that has the same credential.
    publisher: {
      publish: (message) =>
        usePublisher((one) => one.publish(signer.sign(message), { onBlocked: brokerUnavailable })),
      checkExchange: (name) => usePublisher((one) => one.checkExchange(name)),
    },
    deadExchange,
    delayRoute: options.delayRoute,
    payloads,
    onUnavailable: brokerUnavailable,
    async indexDeadLetter(message) {
      const { messageId, properties, ...signed } = signer.sign(message);
      const deadLetter = { ...signed, properties: { ...properties, messageId } };
      // What the index misses is added when somebody reads it.
      await deadLetterIndex.add(deadLetter).catch(() => undefined);
    },
  });
  const groupProgress = new GroupProgress(
    redis,
    { refused: 'wait', onUnavailable: redisUnavailable },
    settings.deadLetterPayloadMs,
  );
  const callbacks = new Callbacks({
    ...common,
    ...(options.callbacks ?? NO_CALLBACKS),
  });
  const waitLimitMs = roundDelay(settings.waitLimitMs);
  const waitingTasks = new WaitingTasks({
    ...common,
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
  const settlement = new Settlement({
    ...common,
    taskState: new TaskStateStore({ ...common, deduplicationMs: 2 * settings.deduplicationMs }),
    publisher,
    groupProgress,
    callbacks,
    waitLimitMs,
    workflow,
    decideNextState: (result, { task, attemptInfo }) =>
      decideNextState(result, {
        task,
        attemptInfo,
        policy: settings.retry,
        isOutage: outageGate.isOutage,
        now: currentTime(),
        random: Math.random(),
      }),
    hasDeadLetter: (id) =>
      retryWhileUnavailable(() => options.hasDeadLetter(id), {
        refused: 'wait',
        onUnavailable: brokerUnavailable,
      }),
    suspendUntilResumed: (key, untilMs) => waitForRedis(() => waitingTasks.add(key, untilMs)),
  });

  const settled = (messageId: string | undefined, result: SettleResult) => {
    queueCounters.settled(messageId, result);
    emit('settled', { messageId, result });
  };

  // What ends without a delivery: outcomes of waiting tasks, and groups.
  const pendingOutcomes = new PendingOutcomes({
    ...common,
    leaseMs: settings.leaseMs,
    groupProgress,
    async settle(task, found) {
      const result = await settlement.settleWithoutRun(task, found, () => undefined);
      if (!result) return;
      settled(task.messageId, result);
      // It may be long until it is checked again.
      if (result.kind !== 'waiting') await waitingTasks.remove(task.key);
    },
  });
  const stopListening = subscribeToOutcomes(
    redis,
    queueId,
    taskLeases.owner,
    (key, fence, outcome) => {
      if (!taskLeases.deliverOutcome(key, fence, outcome)) pendingOutcomes.request();
    },
  );
  const publishJoin = joinPublisher({
    ...common,
    publish: (message, signal) => publisher.newTask(message, signal),
    joined: (group, { closed_by: by }) => emit('group_joined', { group, by }),
  });
  const { leaseMs } = settings;
  const joinDispatchers: ConsumerContext['joinDispatchers'][number][] = [
    new JoinDispatcher({ ...common, leaseMs, deliver: publishJoin }),
  ];
  if (host.resume && options.instance !== undefined) {
    const deliver = executionResumer({
      host,
      failed: (execution, error) => emit('not_resumed', { execution, error }),
    });
    const id = installationId(options.instance);
    joinDispatchers.push(sharedDispatcher({ ...common, queueId: id, leaseMs, deliver }));
  }

  const path: DeliveriesContext = {
    ...common,
    waitingRoom,
    outageGate,
    rateLimitGate,
    groupProgress,
    callbacks,
    payloads,
    runs: { ...common, signer, taskLeases, runBatcher },
    settlement,
    settled,
    begins() {
      running += 1;
      return () => (running -= 1);
    },
    inFlightChanged: () => queueCounters.changed(),
    verified: (delivery, signal) =>
      waitForRedis(async () => {
        const { vhost } = broker;
        return await movedAsTask(await signer.verified(delivery), redis, { queue, vhost });
      }, signal),
    ran(result, startedAt) {
      queueCounters.ran(result, performance.now() - startedAt);
      const end = result.kind === 'ended' ? result.end.kind : result.kind;
      if (end === 'succeeded' || end === 'complete') autoPrefetch.succeeded(startedAt);
    },
  };
  const deliveries: Deliveries = new Deliveries(path);
  const { conversation } = options;
  const conversations: Conversations | undefined =
    conversation && new Conversations({ ...path, ...common, conversation, taskLeases, deliveries });
  return {
    ...path,
    deliveries,
    conversations,
    autoPrefetch,
    joinDispatchers,
    pendingOutcomes,
    async stop() {
      stopListening();
      waitingRoom.stop();
      taskLeases.stop();
      reservations.stop();
      pendingOutcomes.stop();
      waitingTasks.stop();
      joinDispatchers.forEach((one) => one.stop());
      callbacks.stop();
      outageGate.stop();
      await queueCounters.stop();
    },
  };
}
