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
  /** The number (level) of the longest delay queue that was declared. */
  readonly level: number;
  /** When the declaration started (`performance.now()`). */
  readonly at: number;
  readonly done: Promise<void>;
}

/** Returns the destination queue of a delayed message, or undefined if the message is not delayed. */
function destinationOf({ exchange, headers }: Outgoing): string | undefined {
  const queue = headers[HEADER.queue];
  const isDelayed = exchange === RETURN_EXCHANGE || readDelayQueue(exchange) !== undefined;
  return isDelayed && typeof queue === 'string' ? queue : undefined;
}

/** Returns the intermediate queues that a delayed message passes through. A publisher confirm only covers the first. */
export function queuesOnPath(message: Outgoing): string[] {
  const queue = destinationOf(message);
  if (queue === undefined) return [];
  const kind = readDelayQueue(message.exchange)?.kind;
  const delays = kind ? delayQueuesOf(message.routingKey, kind) : [];
  return kind === 'former' ? delays : [...delays, returnQueueOf(queue)];
}

/** Declares the routes by which delayed messages return to their queues, and caches the results for one publisher. */
export class ReturnPaths {
  /**
   * Caches the RabbitMQ declarations made so far. For a route back to a task queue, the key is that queue's name. For a
   * chain of delay queues, it is the name of the queue with the shortest delay.
   */
  private readonly declared = new Map<string, Declared>();
  /** Limits concurrent declarations, because RabbitMQ can only create a few quorum queues at a time. */
  private readonly declaring = new Semaphore(4);

  /** @param inTime applies a timeout to a declaration */
  constructor(
    private readonly connection: BrokerConnection,
    private readonly inTime: (declaring: Promise<void>) => Promise<void>,
  ) {}

  /**
   * Declares the return queue that forwards delayed messages to `queue`. Fails with `not_found` if `queue` does not
   * exist.
   *
   * @param maxAgeMs how long an earlier declaration may be reused
   */
  async declareReturn(queue: string, maxAgeMs: number): Promise<void> {
    await this.ensure(queue, 0, () => returnPlan(queue), maxAgeMs);
  }

  /**
   * Declares every queue and exchange on a delayed message's route.
   *
   * @returns false if the message is not delayed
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
      // If this RabbitMQ user may not declare the route, assume that an operator has already created it.
      if (!(error instanceof RejectedError) || error.code !== 'permission_denied') throw error;
    }
    return true;
  }

  /**
   * Declares the queues and exchanges that `planFor` returns. The declaration is cached under `name` for `maxAgeMs`.
   *
   * Delay queues are numbered from the shortest delay to the longest, and `level` is the highest number needed. A
   * cached declaration is reused only if it covers `level`. A new declaration also covers the previously cached levels.
   */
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
