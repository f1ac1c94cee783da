import { type AgentSwarmError, UnavailableError } from '../../base/core/errors';
import type { Delivery } from '../../base/domain/message';
import { BrokerConnection } from '../../base/rabbitmq/connection';
import { ConsumerChannel } from '../../base/rabbitmq/consumerChannel';
import { brokerCause, lossCause } from '../../base/rabbitmq/errors';
import { type DeadLetterQueue, readDeadLetterId } from './deadLetter';
import { DeadLetterIndex, type IndexReader } from './deadLetterIndex';

/** Controls a long-running replay or discard. */
export interface ActControl<Progress> {
  /** Stops the operation within a second. The remaining dead letters stay in the queue, possibly reordered. */
  readonly signal?: AbortSignal | undefined;
  /** Called for each dead letter. */
  onProgress?(progress: Progress): void;
}

export interface DeadLetterVisitor extends Pick<ActControl<never>, 'signal'> {
  /**
   * Called before the first dead letter, and again whenever the scan restarts. After a restart, the dead letters that
   * were not acked are visited again.
   */
  begin?(): void;
  /**
   * Called for each dead letter. The message is requeued after the scan unless `ack` is called.
   *
   * @returns false to skip the remaining dead letters
   */
  onDeadLetter(delivery: Delivery, ack: () => void): Promise<boolean> | boolean;
  /**
   * Called after the last dead letter, while the messages can still be acked. Skipped if the scan fails or is aborted.
   */
  last?(): Promise<void> | void;
  /** Resolves when the visitor's pending asynchronous work has finished. */
  idle?(): Promise<void>;
}

/**
 * How long a scan holds messages unacked before it restarts. This stays below RabbitMQ's consumer timeout (30 minutes
 * by default), which would close the channel.
 */
const MAX_HOLD_MS = 20 * 60_000;

/**
 * Visits every dead letter that is in the queue when the scan starts, oldest first. Messages are fetched one by one,
 * held unacked, and requeued together at the end. Each is therefore seen once, and the order is preserved unless the
 * connection drops. Messages that another consumer holds are not seen.
 *
 * A long scan requeues the remaining messages and restarts before RabbitMQ's consumer timeout is reached.
 *
 * Acked dead letters are also removed from the queue's Redis index.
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
    // Ignore Redis errors: the scan also works without the index.
    reader = await DeadLetterIndex.of(source, connection.identity.cluster)
      .then((index) => index?.startReading())
      .catch(() => undefined);
    // A restarted pass reads only `remaining` messages, which excludes dead letters that arrived during the scan.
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

/**
 * Makes one pass over the queue. Returns 0 when the scan is over. If the pass exceeded its time limit (`MAX_HOLD_MS`),
 * returns the number of dead letters that the next pass must read.
 */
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
  // This channel does not subscribe to the queue. Messages are fetched one at a time with `pull`.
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
      // Restart the scan after `MAX_HOLD_MS`, but only if this pass has acked a message. If nothing was removed, the
      // next pass would read the same messages and run out of time at the same point.
      if (acked > 0 && performance.now() > holdUntil) return count - acked;
      const delivery = await channel.pull(queue);
      if (!delivery) break;
      const ack = () => {
        acked += 1;
        channel.ack(delivery.tag);
        reader?.removed(readDeadLetterId(delivery));
      };
      // Keep fetching even after the visitor has stopped. Requeued messages go behind those that were requeued earlier,
      // so the order is only preserved if the whole queue is fetched and requeued.
      if (wantsMore) wantsMore = await visitor.onDeadLetter(delivery, ack);
    }
    if (!signal?.aborted) await visitor.last?.();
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
