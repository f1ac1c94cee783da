import { isAgentSwarmError, RejectedError } from '../../../base/core/errors';
import { withAbortAfter } from '../../../base/core/timers';
import { laneOf } from '../../../base/domain/names';
import type { TopologySettings } from '../../../base/domain/settings';
import type { BrokerConnection, Model } from '../../../base/rabbitmq/connection';
import { declare } from '../../../base/rabbitmq/declare';
import { canPublishToQueues, canRead } from '../../../base/rabbitmq/permissions';
import { lanePlan } from '../../../base/rabbitmq/topology';

/** Checks and creates lane queues (`<queue>.lane.<n>`) by index. The methods throw while RabbitMQ is unavailable. */
export interface LaneAccess {
  /** Whether the lane queue `<queue>.lane.<lane>` exists and may be read. */
  exists(lane: number): Promise<boolean>;
  /**
   * Declares the lane queues (`<queue>.lane.<n>`) with indexes 0 to `lane`. In Verify Only mode, only checks the queue
   * with index `lane`.
   *
   * @returns whether that queue can be published to and read. If not, the trigger works without it.
   */
  create(lane: number): Promise<boolean>;
}

/** Timeout for creating an overflow queue. Tasks that need to move there block the main queue in the meantime. */
const CREATE_LIMIT_MS = 30_000;

/**
 * Whether a lane queue (`<queue>.lane.<n>`) exists and may be read. Check this before reading: a rejected `basic.get`
 * closes the channel, so the consumer would restart over and over.
 */
export async function isReadableLane(
  connection: BrokerConnection,
  queue: string,
  lane: number,
): Promise<boolean> {
  return await canRead(await connection.whenUp(), laneOf(queue, lane)).catch((error: unknown) => {
    throw connection.causeOf(error);
  });
}

/**
 * Creates the `LaneAccess` for one session.
 *
 * @param signal aborts when the consumer closes
 * @param onCreated called after a lane queue (`<queue>.lane.<n>`) is created, with the new number of lane queues in use
 */
export function laneAccess(
  connection: BrokerConnection,
  topology: TopologySettings,
  signal: AbortSignal,
  onCreated: (lanes: number) => void = () => undefined,
): LaneAccess {
  let declared = 0;
  const exists = (lane: number) => isReadableLane(connection, topology.queue, lane);
  const prepare = async (model: Model, lane: number) => {
    if (!(await canPublishToQueues(model))) return false;
    if (topology.mode === 'verify') return true;
    const plan = lanePlan(topology, lane + 1).slice(declared);
    await declare(model, plan, topology.mode, connection.settings).catch((error: unknown) => {
      // Ignore a rejection: this RabbitMQ user may lack permission to declare an overflow queue that an operator has
      // already created.
      if (!(error instanceof RejectedError)) throw error;
    });
    return true;
  };
  return {
    exists,
    async create(lane) {
      if (lane < declared) return true;
      if (topology.mode === 'verify' && !(await exists(lane))) return false;
      const isPrepared = await withAbortAfter(CREATE_LIMIT_MS, signal, (limit) =>
        connection.aside((model) => prepare(model, lane), limit),
      ).catch((error: unknown) => {
        // The overflow queue is declared on a temporary connection. If that fails while the main connection is up,
        // for example because of RabbitMQ's connection limit, continue without the overflow queue.
        if (isAgentSwarmError(error) && connection.live && !signal.aborted) return false;
        throw error;
      });
      if (!isPrepared || !(await exists(lane))) return false;
      declared = lane + 1;
      onCreated(declared);
      return true;
    },
  };
}
