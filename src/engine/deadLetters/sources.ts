import { counted } from '../../base/core/format';
import { deadQueueOf } from '../../base/domain/names';
import { withRedisIfFast } from '../../base/redis/client';
import { deadQueueBehind, readCurrentQueues } from '../queues/queues';
import type { DeadLetterQueue, DeadLetterSummary } from './deadLetter';

/* Several task queues can share a dead-letter queue. The task queue that a dead letter came from is its source. */

type Servers = Pick<DeadLetterQueue, 'broker' | 'withRedis'>;

const UNKNOWN = '(unknown)';

/** Returns the registered queues, or none if Redis is unavailable, because dead letters must stay readable then. */
export const knownQueues = async ({ broker, withRedis }: Servers) =>
  (withRedis &&
    (await withRedisIfFast(withRedis, (redis) => readCurrentQueues(redis, broker.vhost), 3000))) ??
  [];

/**
 * Selects the dead letters of one task queue.
 *
 * @param deadQueue defaults to the dead-letter queue that the queue's trigger uses
 */
export async function findDeadLetterQueue(
  servers: Servers,
  queue: string,
  deadQueue?: string,
): Promise<DeadLetterQueue> {
  const known = await knownQueues(servers);
  const own = known.find((one) => one.queue === queue);
  const usual = own ? deadQueueBehind(own) : deadQueueOf(queue);
  const dead = deadQueue ?? usual;
  const isShared = known.some((one) => one.queue !== queue && deadQueueBehind(one) === dead);
  const { broker, withRedis } = servers;
  return {
    broker,
    withRedis,
    queue: dead,
    only: { source: queue, withUnknown: dead === usual && !isShared },
  };
}

export interface LeftAlone {
  /** The number of matching dead letters of each other source, among those that were read. Absent if there are none. */
  readonly left_alone?: Readonly<Record<string, number>>;
}

/** Admits the dead letters of the selected task queue, and counts those of other queues. */
export class SourceFilter {
  private readonly others = new Map<string, number>();

  constructor(private readonly queue: DeadLetterQueue) {}

  admits({ queue }: DeadLetterSummary): boolean {
    const { only } = this.queue;
    // If RabbitMQ dead-letters a message from an overflow queue, it records `<task queue>.lane.<n>` as the source.
    const source = queue?.replace(/\.lane\.\d+$/, '');
    if (!only || (source === undefined ? only.withUnknown : source === only.source)) return true;
    this.others.set(source ?? UNKNOWN, (this.others.get(source ?? UNKNOWN) ?? 0) + 1);
    return false;
  }

  reset(): void {
    this.others.clear();
  }

  get report(): LeftAlone {
    return this.others.size > 0 ? { left_alone: Object.fromEntries(this.others) } : {};
  }
}

export function describeLeftAlone({ left_alone: counts }: LeftAlone): string | undefined {
  const parts = Object.entries(counts ?? {}).map(
    ([source, count]) =>
      `${counted(count, 'dead letter')} of ${source === UNKNOWN ? 'an unknown queue' : `"${source}"`}`,
  );
  return counts && `Left alone in the same dead-letter queue: ${parts.join(', ')}.`;
}
