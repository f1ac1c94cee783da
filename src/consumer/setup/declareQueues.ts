import { RejectedError } from '../../core/errors';
import { type Delays, laneOf } from '../../domain/names';
import type { BrokerSettings, ConsumerSettings } from '../../domain/settings';
import type { BrokerConnection, Model } from '../../rabbitmq/connection';
import { ConsumerChannel } from '../../rabbitmq/consumerChannel';
import { declare } from '../../rabbitmq/declare';
import { canRead } from '../../rabbitmq/permissions';
import { clusterMark, lanePlan, plan } from '../../rabbitmq/topology';
import type { RedisClient } from '../../redis/client';
import { isNodeName } from '../../queues/clusters';
import { rememberLanes } from '../../queues/queues';
import { isReadableLane } from './laneAccess';
import { maxDelayLevel } from './registeredSettings';

/** A queue that a consumer is about to consume, and its servers. */
export interface QueueToConsume {
  /** Declares what is missing. An error may end it, so nothing is consumed on it. */
  readonly model: Model;
  /** Consumes the queue. */
  readonly connection: BrokerConnection;
  readonly broker: BrokerSettings;
  readonly redis: RedisClient;
  readonly settings: ConsumerSettings;
  readonly cluster: string;
  readonly queueId: string;
}

export interface DeclaredQueues {
  /** The delay queues through which its messages can return. */
  readonly delays: Delays;
  /** Numbers of the further lanes that exist and may be read. They may also hold tasks from before a number of lanes was lowered. */
  readonly spillLanes: readonly number[];
  /** A queue with conversations has one lane for its tasks, although it has no lanes for tenants or priorities. */
  readonly hasTaskLane: boolean;
}

/** Declares everything that a queue with so many lanes needs. */
export async function declareQueues(
  to: QueueToConsume,
  wanted: number,
  hasConversations = false,
): Promise<DeclaredQueues> {
  const { model, connection, broker, redis, cluster, queueId } = to;
  const { topology } = to.settings;
  const delays = await declareWithDelays(to);
  if (isNodeName(connection.identity.cluster) && topology.mode !== 'verify') {
    // A user without the permission can consume all the same.
    await declare(model, [clusterMark(cluster)], 'declare', broker).catch(() => undefined);
  }
  await declare(model, lanePlan(topology, wanted), topology.mode, broker);
  const hasTaskLane = hasConversations && wanted === 0 && (await declareTaskLane(to));
  const lanes = hasTaskLane ? 1 : wanted;
  const known = await rememberLanes(redis, queueId, lanes).catch(() => lanes);
  return { delays, hasTaskLane, spillLanes: await existingLanes(to, lanes, known) };
}

/** @param known how many lanes Redis knows. It may have lost its data, so the search goes on to the first missing lane */
async function existingLanes(
  { connection, settings }: QueueToConsume,
  first: number,
  known: number,
): Promise<number[]> {
  const existing: number[] = [];
  for (let lane = first; ; lane += 1) {
    if (await isReadableLane(connection, settings.topology.queue, lane)) existing.push(lane);
    else if (lane >= known - 1) return existing;
  }
}

/** @returns false if the lane is missing or forbidden. Version 1.1 needed none, so conversations work without it. */
async function declareTaskLane({ model, broker, settings }: QueueToConsume): Promise<boolean> {
  try {
    await declare(model, lanePlan(settings.topology, 1), settings.topology.mode, broker);
    return await canRead(model, laneOf(settings.topology.queue, 0));
  } catch (error) {
    if (error instanceof RejectedError) return false;
    throw error;
  }
}

/** By connection: up to which level the ordinary delay queues were declared last, and when (ms of the monotonic clock). */
const delayLevels = new WeakMap<Model, { readonly level: number; readonly at: number }>();
/** For how long triggers that start together rely on that, ms. Later the queues may have expired. */
const DECLARED_MS = 10_000;

/**
 * Declares the queue with its delay queues. Where somebody else declares them, maybe for version 1.0 of this package,
 * those that exist are used: urgent or full queues may then hold up the retries of others.
 */
async function declareWithDelays(to: QueueToConsume): Promise<Delays> {
  const { model, connection, broker, settings } = to;
  const { topology } = settings;
  const level = maxDelayLevel(settings);
  // Declared once for all triggers on a connection.
  const { live = model } = connection;
  const last = delayLevels.get(live) ?? { level: -1, at: 0 };
  const isRecent = performance.now() - last.at < DECLARED_MS;
  const isDeclared = topology.mode !== 'verify' && last.level >= level && isRecent;
  let refusal: unknown;
  for (const delays of ['all', 'ordinary', 'former'] as const) {
    if (delays === 'all' && topology.mode !== 'verify') continue;
    try {
      const wanted = plan(topology, isDeclared ? -1 : level, delays);
      await declare(model, wanted, topology.mode, broker);
      if (!isDeclared && delays === 'ordinary')
        delayLevels.set(live, { level, at: performance.now() });
      return delays;
    } catch (error) {
      refusal ??= error;
      if (!(error instanceof RejectedError)) break;
    }
  }
  throw refusal;
}

/** Whether this RabbitMQ has the mark that triggers leave in a cluster without a name. */
export async function hasMark(
  model: Model,
  cluster: string,
  broker: BrokerSettings,
): Promise<boolean> {
  try {
    await declare(model, [clusterMark(cluster)], 'verify', broker);
    return true;
  } catch (error) {
    if (error instanceof RejectedError) return false;
    throw error;
  }
}

/** Consumes for a moment: what arrives goes back to its queue. */
export async function tryToConsume(model: Model, queue: string, lanes: number): Promise<void> {
  const ignore = () => undefined;
  const names = [queue, ...Array.from({ length: lanes }, (_, lane) => laneOf(queue, lane))];
  for (const name of names) {
    const consumerChannel = await ConsumerChannel.start(model, {
      queue: name,
      prefetch: 1,
      consumerTimeoutMs: undefined,
      onDelivery: ignore,
      onCanceled: ignore,
      onLost: ignore,
    });
    await consumerChannel.close();
  }
}
