import { isAgentSwarmError, RejectedError } from '../../core/errors';
import { laneOf } from '../../domain/names';
import type { TopologySettings } from '../../domain/settings';
import type { BrokerConnection, Model } from '../../rabbitmq/connection';
import { declare } from '../../rabbitmq/declare';
import { canPublishToQueues, canRead } from '../../rabbitmq/permissions';
import { lanePlan } from '../../rabbitmq/topology';

/** The lanes of a queue by their numbers. The methods throw while RabbitMQ is unavailable. */
export interface LaneAccess {
  /** Whether a lane exists and may be read. */
  exists(lane: number): Promise<boolean>;
  /**
   * Declares a lane and those before it; with Verify Only it checks them.
   *
   * @returns false unless tasks can be moved into the lane and read from it. The trigger then works without the lane
   */
  create(lane: number): Promise<boolean>;
}

/** Longest wait for a lane, ms. Meanwhile a backlog holds up the queue. */
const CREATE_LIMIT_MS = 30_000;

/** Whether a lane exists and may be read. A refused `basic.get` would end the session, and every later one. */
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
 * For one session.
 *
 * @param signal aborts when the consumer closes
 * @param onCreated called with the number of lanes that the session relies on from now on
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
      // An operator may have created the lane for a user who may not.
      if (!(error instanceof RejectedError)) throw error;
    });
    return true;
  };
  return {
    exists,
    async create(lane) {
      if (lane < declared) return true;
      if (topology.mode === 'verify' && !(await exists(lane))) return false;
      const limit = AbortSignal.any([signal, AbortSignal.timeout(CREATE_LIMIT_MS)]);
      const isPrepared = await connection
        .aside((model) => prepare(model, lane), limit)
        .catch((error: unknown) => {
          // Such as a connection limit. Ending the session for it would stop a trigger that still works.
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
