import { RejectedError } from '../core/errors';
import { Semaphore } from '../core/semaphore';
import type { Outgoing } from '../domain/message';
import {
  delayQueueName,
  HEADER,
  readDelayQueue,
  RETURN_EXCHANGE,
  returnQueueOf,
} from '../domain/names';
import type { BrokerConnection, Model } from './connection';
import { type Declaration, declare } from './declare';
import { delayQueuesOf, delayQueueTopology } from './delayQueues';
import { returnPlan } from './topology';

interface Declared {
  /** The highest level of delay queues. */
  readonly level: number;
  /** ms of the monotonic clock. */
  readonly at: number;
  readonly done: Promise<void>;
}

/** The queue to which a message returns after a delay; undefined for other messages. */
function destinationOf({ exchange, headers }: Outgoing): string | undefined {
  const queue = headers[HEADER.queue];
  const isDelayed = exchange === RETURN_EXCHANGE || readDelayQueue(exchange) !== undefined;
  return isDelayed && typeof queue === 'string' ? queue : undefined;
}

/** The delay queues and the return queue that a message will pass. RabbitMQ's confirm covers only the first. */
export function queuesOnPath(message: Outgoing): string[] {
  const queue = destinationOf(message);
  if (queue === undefined) return [];
  const kind = readDelayQueue(message.exchange)?.kind;
  const delays = kind ? delayQueuesOf(message.routingKey, kind) : [];
  return kind === 'former' ? delays : [...delays, returnQueueOf(queue)];
}

/** Declares the paths on which delayed messages return to their queues, and remembers them for one publisher. */
export class ReturnPaths {
  /** By the name of the destination queue, or of the lowest delay queue. */
  private readonly declared = new Map<string, Declared>();
  /** RabbitMQ creates a few quorum queues at a time. */
  private readonly declaring = new Semaphore(4);

  /** @param inTime limits the wait for RabbitMQ */
  constructor(
    private readonly connection: BrokerConnection,
    private readonly inTime: (declaring: Promise<void>) => Promise<void>,
  ) {}

  /**
   * Declares the return queue of a queue. Fails with `not_found` when the queue does not exist.
   *
   * @param maxAgeMs declares again what was declared earlier
   */
  async declareReturn(queue: string, maxAgeMs: number): Promise<void> {
    await this.ensure(queue, 0, () => returnPlan(queue), maxAgeMs);
  }

  /**
   * Declares the whole path of a message.
   *
   * @returns false for a message that is not delayed
   */
  async declareFor(message: Outgoing, maxAgeMs: number): Promise<boolean> {
    const queue = destinationOf(message);
    if (queue === undefined) return false;
    const delay = readDelayQueue(message.exchange);
    try {
      if (delay?.kind !== 'former') await this.declareReturn(queue, maxAgeMs);
      if (delay) {
        const { kind, level } = delay;
        const name = delayQueueName(0, kind);
        await this.ensure(name, level, (top) => delayQueueTopology(top, kind), maxAgeMs);
      }
    } catch (error) {
      // Where a user may declare nothing, somebody else has done it.
      if (!(error instanceof RejectedError) || error.code !== 'permission_denied') throw error;
    }
    return true;
  }

  /** @param level the delay queues of a kind are declared up to the highest one that was asked for */
  private async ensure(
    name: string,
    level: number,
    planFor: (level: number) => Declaration[],
    maxAgeMs: number,
  ): Promise<void> {
    const { connection, declared } = this;
    const known = declared.get(name);
    const isKnown = known && known.level >= level && performance.now() - known.at <= maxAgeMs;
    if (isKnown) return await known.done;
    const top = Math.max(level, known?.level ?? 0);
    const apply = (model: Model) => declare(model, planFor(top), 'declare', connection.settings);
    const done = connection
      .whenUp()
      .then(() => this.declaring.run(() => this.inTime(connection.aside(apply))));
    declared.set(name, { level: top, at: performance.now(), done });
    await done.catch((error: unknown) => {
      declared.delete(name);
      throw error;
    });
  }
}
