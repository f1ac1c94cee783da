import { RejectedError } from '../../core/errors';
import { laneOf } from '../../domain/names';
import type { TopologySettings } from '../../domain/settings';
import { readQueues } from '../../rabbitmq/brokerState';
import type { BrokerConnection } from '../../rabbitmq/connection';
import { declare } from '../../rabbitmq/declare';
import { lanePlan } from '../../rabbitmq/topology';

/** The lanes of a queue by their numbers. The methods throw while RabbitMQ is unavailable. */
export interface LaneAccess {
  exists(lane: number): Promise<boolean>;
  /**
   * Declares a lane and those before it; with Verify Only it checks them.
   *
   * @returns false if a lane is missing or forbidden
   */
  create(lane: number): Promise<boolean>;
}

/** For one session. @param signal aborts when the consumer closes */
export function laneAccess(
  connection: BrokerConnection,
  topology: TopologySettings,
  signal: AbortSignal,
): LaneAccess {
  let declared = 0;
  return {
    async exists(lane) {
      const { queues } = await readQueues(connection, [laneOf(topology.queue, lane)]);
      return queues.size > 0;
    },
    async create(lane) {
      if (lane < declared) return true;
      const plan = lanePlan(topology, lane + 1).slice(declared);
      try {
        await connection.aside(
          (model) => declare(model, plan, topology.mode, connection.settings),
          signal,
        );
      } catch (error) {
        if (error instanceof RejectedError) return false;
        throw error;
      }
      declared = lane + 1;
      return true;
    },
  };
}
