import { type AgentSwarmError, UnavailableError } from '../core/errors';
import type { Delivery } from '../domain/message';
import { BrokerConnection } from '../rabbitmq/connection';
import { ConsumerChannel } from '../rabbitmq/consumerChannel';
import { brokerCause, lossCause } from '../rabbitmq/errors';
import { type DeadLetterQueue, readDeadLetterId } from './deadLetter';
import { DeadLetterIndex, type IndexReader } from './deadLetterIndex';

/** Controls a long-running replay or discard. */
export interface ActControl<Progress> {
  /** Stops it within a second. What it has not removed stays in the queue, perhaps in another order. */
  readonly signal?: AbortSignal | undefined;
  /** Called for each dead letter. */
  onProgress?(progress: Progress): void;
}

export interface DeadLetterVisitor extends Pick<ActControl<never>, 'signal'> {
  /**
   * Called before the first dead letter, and again when the scan starts over: then it shows those again that were not
   * acked.
   */
  begin?(): void;
  /**
   * Called for each dead letter. The message returns to the queue after the scan unless `ack` is called.
   *
   * @returns false to see no more dead letters
   */
  onDeadLetter(delivery: Delivery, ack: () => void): Promise<boolean> | boolean;
  /**
   * Called after the last dead letter, when all can still be acked. Not called when the scan fails or is aborted.
   */
  last?(): void;
  /** Resolves when all work that the visitor began has ended. */
  idle?(): Promise<void>;
}

/**
 * RabbitMQ closes a channel that holds a message unacked for longer than its consumer timeout, 30 minutes by default.
 */
const MAX_HOLD_MS = 20 * 60_000;

/**
 * Shows each dead letter that waits in the queue at the beginning, the oldest first. All are taken one by one and put
 * back at the end, so that each is seen once and the order stays, unless the connection is lost meanwhile. Messages
 * that another consumer has received are not seen.
 *
 * Starts over with the remaining ones when it would hold messages for longer than RabbitMQ allows.
 *
 * What is acked is also removed from the index of the queue.
 *
 * @throws AgentSwarmError when the queue does not exist, or the connection is lost
 */
export async function scanDeadLetters(
  source: DeadLetterQueue,
  visitor: DeadLetterVisitor,
): Promise<void> {
  const connection = await BrokerConnection.open(source.broker, 'dead letters', 'fail_fast');
  let reader: IndexReader | undefined;
  try {
    // The queue can be read without its index.
    reader = await DeadLetterIndex.of(source, connection.identity.cluster)
      .then((index) => index?.startReading())
      .catch(() => undefined);
    // Dead letters that arrive during the scan are behind the remaining ones, so the count excludes them.
    let remaining = Infinity;
    while (remaining > 0)
      remaining = await scanOnce(connection, source.queue, visitor, remaining, reader);
  } catch (error) {
    throw brokerCause(error, connection.settings);
  } finally {
    await connection.close();
    await reader?.end();
  }
}

/** @returns how many dead letters to show again, because they were held for too long */
async function scanOnce(
  connection: BrokerConnection,
  queue: string,
  visitor: DeadLetterVisitor,
  max: number,
  reader: IndexReader | undefined,
): Promise<number> {
  const { live } = connection;
  const { signal } = visitor;
  if (!live) throw connectionLost();
  let lost: AgentSwarmError | undefined;
  // Receives messages only by `pull`.
  const channel = await ConsumerChannel.start(live, {
    queue,
    prefetch: 0,
    consumerTimeoutMs: undefined,
    onDelivery: () => undefined,
    onCanceled: () => undefined,
    onLost(error) {
      lost = error ? lossCause(error, connection.settings) : connectionLost();
    },
  });
  const holdUntil = performance.now() + MAX_HOLD_MS;
  let [acked, wantsMore] = [0, true];
  try {
    visitor.begin?.();
    const count = Math.min(max, await channel.depth());
    for (let seen = 0; seen < count && !signal?.aborted; seen += 1) {
      // Without an ack the next scan would be the same, and end here again.
      if (acked > 0 && performance.now() > holdUntil) return count - acked;
      const delivery = await channel.pull(queue);
      if (!delivery) break;
      const ack = () => {
        acked += 1;
        channel.ack(delivery.tag);
        reader?.removed(readDeadLetterId(delivery));
      };
      // Takes the rest even when the visitor wants no more: returned messages go behind those returned before, so only
      // returning all keeps the order.
      if (wantsMore) wantsMore = await visitor.onDeadLetter(delivery, ack);
    }
    if (!signal?.aborted) visitor.last?.();
    return 0;
  } catch (error) {
    throw lost ?? error;
  } finally {
    await visitor.idle?.();
    if (!lost && acked > 0) await channel.drainAcks().catch(() => undefined);
    if (!lost) await channel.requeue(signal).catch(() => undefined);
    await channel.close();
  }
}

function connectionLost(): UnavailableError {
  return new UnavailableError(
    'disconnected',
    'The connection to RabbitMQ was lost.',
    'Try again. No dead letter is lost: each is still in its queue, or its replay was confirmed.',
  );
}
