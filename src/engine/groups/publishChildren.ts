import { messageOf, RejectedError } from '../../base/core/errors';
import { timeSlices } from '../../base/core/yielding';
import { parseMembership } from '../../base/domain/groups';
import type { Outgoing } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import type { TaskBody } from '../../base/domain/taskBody';
import { fileClaimsOf } from '../../base/messages/claims';
import {
  BrokerAvailability,
  type CheckingPublisher,
  KnownExchanges,
  Window,
} from '../../base/rabbitmq/bulkPublishing';
import { Batcher } from '../../base/redis/batcher';
import { type RedisClient, withClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { signerOf } from '../../base/redis/signingKeys';
import { publishSigned } from '../dispatch/sendTask';
import { releaseFiles } from '../payloads/filePayloads';
import { missingQueueExplainer } from '../queues/startFailures';
import { GroupProgress } from './progress';

export interface PublishedChildren {
  readonly children: number;
  /** Children published by this call. */
  readonly published: number;
  /** Children that no queue accepted. They count as failed. */
  readonly failed: number;
}

/** Error codes that affect only one message. Any other error, such as a missing permission, aborts publishing. */
const OF_ONE_MESSAGE: ReadonlySet<string> = new Set([
  'unroutable',
  'nacked',
  'too_large',
  'not_found',
]);
/** Number of stored messages read or deleted per Redis command. */
const PAGE = 200;

/**
 * Publishes the children that have not been published yet. A child that no queue accepts is counted as failed.
 *
 * @param messages the children's messages by index; undefined to read them from Redis
 * @param maxUnconfirmed maximum number of messages awaiting a publisher confirm
 * @throws UnavailableError when a server is unavailable. Calling again publishes the remaining children.
 */
export async function publishChildren(
  redis: RedisClient,
  publisher: CheckingPublisher,
  group: string,
  messages: ReadonlyMap<number, Outgoing> | undefined,
  maxUnconfirmed: number,
): Promise<PublishedChildren> {
  const { unpublished } = redis.keys.groupKeys(group);
  const record = await readGroupRecord(redis, group, 'total', 'stopsChildren', 'joinCondition');
  const result = { children: record.total ?? 0, published: 0, failed: 0 };
  const closedBy = record.joinCondition?.closed_by;
  // Publish nothing more in two cases:
  // - The group timed out, and has already counted the remaining children as unpublished.
  // - The group closed and canceled its remaining children.
  if (closedBy === 'deadline' || (closedBy && record.stopsChildren)) return result;

  const progress = new GroupProgress(redis, { limitMs: 0 });
  const signer = await signerOf(redis).ready();
  const exchanges = new KnownExchanges(publisher);
  const broker = new BrokerAvailability();
  const confirmed = new Batcher<number, void>(async (indexes) => {
    await redis.ask((client) => client.hdel(unpublished, ...indexes.map(String)));
    return indexes.map(() => undefined);
  }, PAGE);
  const explain = missingQueueExplainer(withClient(redis), publisher.vhost);
  const publish = async (index: number, message: Outgoing) => {
    try {
      await broker.use(() => exchanges.check(message.exchange));
      await broker.use(() => publishSigned(message, publisher, signer));
      await confirmed.call(index);
      result.published += 1;
    } catch (error) {
      if (!(error instanceof RejectedError) || !OF_ONE_MESSAGE.has(error.code)) throw error;
      const why = messageOf(await explain(error));
      const end = { end: 'unpublished', reason: error.code, message: why } as const;
      const child = parseMembership(message.headers[HEADER.child]);
      if (child) await progress.count(child, end);
      const files = fileClaimsOf(JSON.parse(message.body.toString()) as TaskBody);
      await releaseFiles(redis, files, message.headers[HEADER.idempotencyKey] as string);
      result.failed += 1;
    }
  };

  const window = new Window(maxUnconfirmed);
  const yieldIfDue = timeSlices();
  let failure: Error | undefined;
  const stored = () => storedMessages(redis, unpublished, result.children);
  for await (const [index, message] of messages?.entries() ?? stored()) {
    await window.waitForSpace();
    await yieldIfDue();
    if (failure) break;
    const publishing = publish(index, message).catch((error: unknown) => {
      failure ??= error as Error;
    });
    window.add(message.body.length, publishing);
  }
  await window.waitUntilEmpty();
  if (failure) throw failure;
  return result;
}

/** The messages that were not published yet, with their indexes. */
async function* storedMessages(
  redis: RedisClient,
  unpublished: string,
  total: number,
): AsyncGenerator<[number, Outgoing]> {
  for (let from = 0; from < total; from += PAGE) {
    const length = Math.min(PAGE, total - from);
    const indexes = Array.from({ length }, (_, at) => String(from + at));
    const page = await redis.ask((client) => client.hmget(unpublished, ...indexes));
    for (const [at, packed] of page.entries()) {
      if (packed != null) yield [from + at, unpackMessage(packed)];
    }
  }
}

/** Serialises a message for storage in Redis until it is published. */
export function packMessage({ body, ...rest }: Outgoing): string {
  return JSON.stringify({ ...rest, body: body.toString('utf8') });
}

export function unpackMessage(packed: string): Outgoing {
  const { body, ...rest } = JSON.parse(packed) as Omit<Outgoing, 'body'> & { body: string };
  return { ...rest, body: Buffer.from(body) };
}
