import { once } from 'node:events';

import { type AgentSwarmError, formatError, UnavailableError } from '../core/errors';
import type { Delays } from '../domain/names';
import { DEFAULT_SPILL_LANES } from '../domain/settings';
import {
  ClosedError,
  closeWithTimeout,
  retryWhileUnavailable,
  sleep,
  withTimeout,
} from '../core/retryWhileUnavailable';
import type { Share } from '../core/sharedPool';
import { Semaphore } from '../core/semaphore';
import { drainTime, processEndsIn } from '../core/shutdown';
import { hasDeadLetter } from '../deadLetters/browse';
import { DeadLetterIndex } from '../deadLetters/deadLetterIndex';
import type { BrokerConnection, Model } from '../rabbitmq/connection';
import { delayRoute, formerDelayRoute } from '../rabbitmq/delayQueues';
import { deadQueue } from '../rabbitmq/topology';
import type { RedisClient } from '../redis/client';
import { queueIdOf } from '../redis/keys';
import { rememberCluster } from '../queues/clusters';
import { QueueSharing } from '../queues/queueWorkflows';
import { type LaneRange, QueueReporter } from '../queues/queues';
import { type ConsumerContext, type ConsumerStart, createConsumerContext } from './context';
import { declareQueues, hasMark, type QueueToConsume, tryToConsume } from './setup/declareQueues';
import { tenantRouterFor } from './prefetch/fairQueues';
import { laneAccess } from './setup/laneAccess';
import { removeOldBindings } from './setup/oldBindings';
import { consumerTimeout, toRegisteredSettings } from './setup/registeredSettings';
import { type ConsumerSession, openSession } from './session';
import { shareBroker, shareRedis } from './setup/sharedConnections';
import { TopologyGuard } from './setup/topologyGuard';

/** Longest pause between two sessions, ms. */
const MAX_BACKOFF_MS = 2000;
/** Longest that RabbitMQ may take to declare the topology and to register the consumer, ms. */
const BEGIN_LIMIT_MS = 30_000;

/**
 * Consumers of this process that begin a session at the same time. RabbitMQ creates a few quorum queues a second; asked
 * for hundreds at once it finishes hardly any (measured).
 */
const sessionStarts = new Semaphore(4);

/** Consumes a queue until it is closed: one session for each connection, the same context for all of them. */
export class Consumer {
  private readonly closing = new AbortController();
  private ctx: ConsumerContext | undefined;
  private session: ConsumerSession | undefined;
  private reporter: QueueReporter | undefined;
  /**
   * Known name of the RabbitMQ cluster: the same on each of its nodes, so that a task has one key wherever this
   * consumer connects.
   */
  private cluster: string | undefined;
  private delays: Delays = 'ordinary';
  /** How many lanes the session relies on. */
  private lanes = 0;
  private guard: TopologyGuard | undefined;
  private sharing: QueueSharing | undefined;
  /** The last session did not begin: maybe the queue cannot be consumed at the moment. */
  private lastStartFailed = false;
  private working: Promise<void> | undefined;
  private closed: Promise<void> | undefined;

  private constructor(
    private readonly options: ConsumerStart,
    private readonly sharedBroker: Share<BrokerConnection>,
    private readonly sharedRedis: Share<RedisClient>,
  ) {
    this.connection.on('down', this.onDown);
  }

  private readonly onDown = (cause: AgentSwarmError) =>
    this.options.emit('unavailable', { server: 'rabbitmq', error: formatError(cause) });

  private get connection(): BrokerConnection {
    return this.sharedBroker.resource;
  }

  private get redis(): RedisClient {
    return this.sharedRedis.resource;
  }

  /** @throws AgentSwarmError with `fail_fast`: what is wrong and how to solve it */
  static async start(options: ConsumerStart): Promise<Consumer> {
    const { broker, connect, reloadCredentials } = options;
    const redis = await shareRedis(options.redis, connect, reloadCredentials?.redis);
    let consumer: Consumer | undefined;
    try {
      const connection = await shareBroker(broker, connect, reloadCredentials?.broker);
      consumer = new Consumer(options, connection, redis);
      if (connect === 'fail_fast') await consumer.beginWithTimeout();
    } catch (error) {
      await consumer?.ctx?.stop();
      if (consumer?.sharing) await closeWithTimeout(consumer.sharing.stop());
      await consumer?.disconnect();
      await redis.release();
      throw error;
    }
    consumer.working = consumer.work();
    return consumer;
  }

  /**
   * Stops consuming, waits a limited time for executions of this process, and returns the other deliveries to the queue
   * without a nack. Executions that are still running go on: their leases are renewed and their ends recorded, so that
   * the returned deliveries are known as duplicates. Safe to call more than once.
   */
  async close(): Promise<void> {
    this.closed ??= this.shutDown();
    await this.closed;
  }

  private async shutDown(): Promise<void> {
    const { settings, host } = this.options;
    const drainMs = host.remote ? 0 : drainTime(settings.drainMs);
    const { session, ctx } = this;
    // Before anything that RabbitMQ has to answer: what has not begun must not wait for it.
    this.closing.abort();
    ctx?.runs.runBatcher.close();
    ctx?.conversations?.scheduler.close();
    await session?.cancel();
    await ctx?.deliveries.inFlight.empty(drainMs);
    if (ctx && ctx.deliveries.inFlight.size > 0) {
      await closeWithTimeout(
        ctx.runs.taskLeases.handBack(host.remote ? undefined : processEndsIn()),
      );
    }
    await Promise.all([session?.close(), ctx?.handBack.close()]);
    await closeWithTimeout(Promise.all([this.reporter?.end(), ctx?.controls.stop()]));
    if (this.sharing) await closeWithTimeout(this.sharing.stop());
    // A session that was beginning closes its channels.
    if (this.working) await closeWithTimeout(this.working);
    await this.disconnect();
    void this.stopWhenIdle();
  }

  private async stopWhenIdle(): Promise<void> {
    await this.ctx?.deliveries.inFlight.empty();
    await this.ctx?.stop();
    await this.sharedRedis.release();
  }

  private async disconnect(): Promise<void> {
    this.guard?.stop();
    this.connection.off('down', this.onDown);
    await this.sharedBroker.release();
  }

  private async work(): Promise<void> {
    let delay = 100;
    while (!this.closing.signal.aborted) {
      try {
        const session = this.session ?? (await this.beginWithTimeout());
        delay = 100;
        const error = await session.ended;
        this.session = undefined;
        this.reporter?.pause();
        if (error) this.options.emit('unavailable', { server: 'rabbitmq', error });
      } catch (error) {
        if (error instanceof ClosedError) return;
        this.options.emit('unavailable', { server: 'rabbitmq', error: formatError(error) });
      }
      await sleep(delay, this.closing.signal);
      delay = Math.min(delay * 2, MAX_BACKOFF_MS);
    }
  }

  /**
   * Begins a session. A quorum queue without a leader never answers a declaration or a consumer (seen on 3.10), hence
   * the limit.
   */
  private async beginWithTimeout(): Promise<ConsumerSession> {
    await this.connected();
    this.cluster ??= await this.knownCluster();
    const { queue } = this.options.settings.topology;
    const timeout = () =>
      new UnavailableError(
        'timeout',
        `RabbitMQ did not respond for queue "${queue}" within ${BEGIN_LIMIT_MS / 1000} s`,
        'Check that the queue has a leader: rabbitmq-queues quorum_status <queue>.',
      );
    const { cluster } = this;
    const late = new AbortController();
    const signal = AbortSignal.any([this.closing.signal, late.signal]);
    try {
      return await sessionStarts.run(() =>
        withTimeout(BEGIN_LIMIT_MS, this.begin(cluster, signal), timeout),
      );
    } catch (error) {
      // What is answered later must not consume beside the next session.
      late.abort();
      throw this.connection.causeOf(error);
    }
  }

  private async begin(cluster: string, signal: AbortSignal): Promise<ConsumerSession> {
    const { connection } = this;
    const { settings, broker, emit } = this.options;
    await this.connected();
    const { version } = connection.identity;
    const consumerTimeoutMs = consumerTimeout(settings, version);
    const router = tenantRouterFor(settings, version);
    const { queue } = settings.topology;
    const queueId = settings.queueId || queueIdOf(cluster, broker.vhost, queue);
    if (signal.aborted) throw new ClosedError('closed');
    this.lanes = router.lanes;
    // Before the declaration: under Verify Only the guard reports what keeps a session from beginning.
    this.guard ??= new TopologyGuard({
      ...{ connection, redis: this.redis, settings, queueId, emit },
      inUse: () => ({ delays: this.delays, lanes: this.lanes }),
    });
    const { delays, spillLanes, hasTaskLane } = await connection.aside(async (model) => {
      const to = { model, connection, broker, redis: this.redis, settings, cluster, queueId };
      const declared = await declareQueues(to, router.lanes, !!this.options.conversation);
      // What fails because a server is unavailable or refuses is tried again at the next start.
      if (!this.ctx) await this.removeOldBindings(to).catch(() => undefined);
      if (this.lastStartFailed) await tryToConsume(model, queue, router.lanes);
      return declared;
    }, signal);
    // What begins from here on would not be stopped.
    if (signal.aborted) throw new ClosedError('closed');
    this.delays = delays;
    if (hasTaskLane) this.lanes = 1;
    const lendable = { first: this.lanes, count: this.options.spillLanes ?? DEFAULT_SPILL_LANES };
    const onCreated = (lanes: number) => (this.lanes = lanes);
    const ctx = (this.ctx ??= this.createContext(cluster, queueId, lendable));
    // A paused queue must not start a single task after a restart.
    await ctx.controls.start();
    // Until it consumes.
    this.lastStartFailed = true;
    this.session = await openSession(
      await this.connected(),
      {
        ctx,
        consumerTimeoutMs,
        router,
        spillLanes: {
          existing: spillLanes,
          count: lendable.count,
          access: laneAccess(connection, settings.topology, this.closing.signal, onCreated),
        },
        hasTaskLane,
        onCanceled: (queue) => emit('consumer_canceled', { queue }),
      },
      signal,
    );
    this.lastStartFailed = false;
    this.reporter?.begin();
    emit('ready', { epoch: this.session.epoch, broker: version });
    ctx.joins.request();
    ctx.retryReleaser.request();
    ctx.conversations?.scheduler.request();
    return this.session;
  }

  /** The open connection, or the next one. @throws ClosedError when the consumer closes first */
  private async connected(): Promise<Model> {
    if (this.connection.live) return this.connection.live;
    try {
      const [model] = (await once(this.connection, 'up', { signal: this.closing.signal })) as [
        Model,
      ];
      return model;
    } catch {
      throw new ClosedError('closed');
    }
  }

  /** @throws AgentSwarmError with `fail_fast` when Redis is unavailable; ClosedError when the consumer closes first */
  private async knownCluster(): Promise<string> {
    const { broker, connect, emit } = this.options;
    const remember = () =>
      rememberCluster(this.redis, this.connection.identity.cluster, broker.hosts, async (name) =>
        hasMark(await this.connected(), name, broker),
      );
    if (connect === 'fail_fast') return await remember();
    return await retryWhileUnavailable(remember, {
      signal: this.closing.signal,
      onUnavailable: (error) => emit('unavailable', { server: 'redis', error: formatError(error) }),
    });
  }

  /** Tasks that are in a queue that the trigger has left stay there. */
  private async removeOldBindings(to: QueueToConsume): Promise<void> {
    const { trigger = '', instance, emit } = this.options;
    const left = await removeOldBindings({ ...to, trigger, instance });
    for (const queue of left) emit('queue_left', queue);
  }

  private createContext(cluster: string, queueId: string, spillLanes: LaneRange): ConsumerContext {
    const { settings, broker, workflow, callbacks } = this.options;
    const { queue } = settings.topology;
    const { redis } = this;
    const consumer = {
      ...toRegisteredSettings(settings, new Date()),
      delays: this.delays,
      spillLanes,
      callbackUrls: callbacks?.addresses,
      // Without their secrets, which must not reach Redis.
      callbackClients: callbacks?.clients?.map(({ name, urls }) => ({ name, urls })),
      storesInput: this.options.storesInput,
      hasConversations: this.options.conversation && true,
    };
    const registered = { queueId, queue, vhost: broker.vhost, cluster, workflowId: workflow.id };
    this.reporter = new QueueReporter(redis, { ...registered, consumer });
    this.sharing = new QueueSharing(redis, queueId, workflow, (workflows) =>
      this.options.emit('queue_shared', { workflows }),
    );
    const deadQueueId = queueIdOf(cluster, broker.vhost, deadQueue(settings.topology));
    return createConsumerContext({
      ...this.options,
      // The user and password that were accepted last: those of the credential may be outdated.
      broker: this.connection.settings,
      redis,
      queueId,
      deadQueueId,
      hasDeadLetter: async (id, orRemoved) => {
        // Discard and Replay update the index, whereas a loss in RabbitMQ does not.
        const index = new DeadLetterIndex((operation) => operation(redis), deadQueueId);
        if (orRemoved && !(await index.find(id)).has) return true;
        const dead = { broker: this.connection.settings, queue: deadQueue(settings.topology) };
        return await hasDeadLetter(
          { ...dead, withRedis: (operation) => operation(redis) },
          id,
          this.closing.signal,
        );
      },
      delayRoute: (delayMs, priority) => {
        const canBeUrgent = settings.topology.mode !== 'verify' || this.delays === 'all';
        const route =
          this.delays === 'former'
            ? formerDelayRoute(delayMs)
            : delayRoute(delayMs, queue, canBeUrgent ? priority : undefined);
        this.guard?.uses(route.exchange);
        return route;
      },
      guard: this.guard,
    });
  }
}

type Closable = Pick<Consumer, 'close'>;

const registeredTriggers = new Map<string, Closable>();

/**
 * Registers an active trigger of this process by workflow and node. n8n may start a trigger again without closing it
 * first, when it recovers a workflow: the older one is closed here. Manual tests are not registered, so they close no
 * trigger.
 *
 * @returns a function that closes it
 */
export async function registerTrigger(
  name: string,
  trigger: Closable,
): Promise<() => Promise<void>> {
  const older = registeredTriggers.get(name);
  registeredTriggers.set(name, trigger);
  await older?.close();
  return async () => {
    if (registeredTriggers.get(name) === trigger) registeredTriggers.delete(name);
    await trigger.close();
  };
}
