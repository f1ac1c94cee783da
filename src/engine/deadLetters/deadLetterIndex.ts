import { randomUUID } from 'node:crypto';

import { unpackBody } from '../../base/messages/body';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { type Keys, queueIdOf } from '../../base/redis/keys';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { clusterOf, knownClusters } from '../queues/clusters';
import {
  type DeadLetter,
  type DeadLetterMessage,
  type DeadLetterQueue,
  type DeadLetterSummary,
  readDeadLetter,
  readWholeDeadLetter,
  withoutCallbackQueries,
} from './deadLetter';

/** Maximum number of dead letters in the index of one queue. */
const MAX_DEAD_LETTERS = 100_000;
/** Largest body that is stored in the index, in bytes after decompression. */
const MAX_BODY = 16 * 1024;
/** Number of summaries read per script call. */
const PAGE = 200;
/** TTL of the key that marks a queue as being scanned, so that the key expires if the scanning process dies. */
const READER_MS = 15_000;

/** Keeps the index up to date during a scan of the queue. Errors are ignored: the next rebuild repairs the index. */
export interface IndexReader {
  /** Reports that a dead letter was acked. Its index entry is removed asynchronously. */
  removed(id: string): void;
  /** Ends the scan. Call it after the unacked messages have been requeued. */
  end(): Promise<void>;
}

/**
 * A Redis copy of a dead-letter queue, so that users can browse it without fetching messages from RabbitMQ. The queue
 * remains the source of truth: when the two sizes differ, `browse.ts` rebuilds the index.
 */
export class DeadLetterIndex {
  /** The size of the index at the previous call of `fits`. */
  private before = Infinity;

  /** @param queueId the ID of the dead-letter queue: see `queueIdOf` */
  constructor(
    private readonly withRedis: WithRedis,
    private readonly queueId: string,
  ) {}

  /**
   * Returns the index of a dead-letter queue, or undefined if no Redis is configured.
   *
   * @param cluster the cluster name that RabbitMQ reports
   */
  static async of(
    { broker, queue, withRedis }: DeadLetterQueue,
    cluster: string,
  ): Promise<DeadLetterIndex | undefined> {
    if (!withRedis) return undefined;
    const known = clusterOf(cluster, broker.hosts, await withRedis(knownClusters));
    return new DeadLetterIndex(withRedis, queueIdOf(known, broker.vhost, queue));
  }

  /** @param entry the name of the index entry; defaults to the dead letter's ID */
  async add(message: DeadLetterMessage, entry?: string): Promise<void> {
    const summary = readDeadLetter(message);
    const isShort = unpackBody(message, MAX_BODY) !== undefined;
    const args = {
      entry: entry ?? summary.id,
      failedAt: Date.parse(summary.failed_at ?? '') || 0,
      summary: JSON.stringify(summary),
      content: isShort ? JSON.stringify(readWholeDeadLetter(message, summary)) : undefined,
      maxEntries: MAX_DEAD_LETTERS,
    };
    await this.withRedis((redis) =>
      indexDeadLetterScript.run(redis, redis.keys.deadLetters(this.queueId), args),
    );
  }

  async remove(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return;
    await this.query(async (client, { order, summaries, contents }) => {
      const hashes = [summaries, contents].map((key) => client.hdel(key, ...ids));
      await Promise.all([client.zrem(order, ...ids), ...hashes]);
    });
  }

  /** Returns whether the index contains a dead letter (`has`), and whether the queue is being scanned (`isRead`). */
  async find(id: string): Promise<{ readonly has: boolean; readonly isRead: boolean }> {
    const [time, isRead] = await this.query((client, { order, reader }) =>
      Promise.all([client.zscore(order, id), client.exists(reader)]),
    );
    return { has: time !== null, isRead: isRead === 1 };
  }

  /** Returns the IDs of all entries, oldest first. */
  async ids(): Promise<string[]> {
    return await this.query((client, { order }) => client.zrange(order, 0, -1));
  }

  /** @param visit returns false to stop the iteration */
  async forEach(visit: (summary: DeadLetterSummary) => boolean): Promise<void> {
    let args = { after: '', afterScore: '-inf', pageSize: PAGE };
    for (;;) {
      const reply = await this.withRedis((redis) =>
        readDeadLettersScript.run(redis, redis.keys.deadLetters(this.queueId), args),
      );
      const [after, afterScore, ...texts] = reply;
      if (after === undefined || afterScore === undefined) return;
      args = { ...args, after, afterScore };
      // Empty the reply array, because it stays in memory long after the call. Otherwise reading 10,000 dead letters
      // takes 150 MB (measured).
      reply.splice(0);
      for (const text of texts) {
        if (text !== null && !visit(JSON.parse(text) as DeadLetterSummary)) return;
      }
    }
  }

  /** Returns the full dead letter for each summary, or undefined where the index does not store the content. */
  async readWhole(all: readonly DeadLetterSummary[]): Promise<(DeadLetter | undefined)[]> {
    const texts = await this.query((client, { contents }) =>
      Promise.all(all.map(({ id }) => client.hget(contents, id))),
    );
    // Mask on read as well, because version 1.1 stored callback URLs with their query strings.
    // @compat 1.1.0 data
    return texts.map((text) =>
      text === null ? undefined : withoutCallbackQueries(JSON.parse(text) as DeadLetter),
    );
  }

  /**
   * Checks whether the index holds as many dead letters as the queue.
   *
   * More dead letters may have arrived since the caller read `depth`, so a range is accepted. For example, if the index
   * has grown from 10 to 12 since the previous call, `depth` may be 10, 11 or 12.
   *
   * Always returns true while the queue is being scanned. A scan lowers the depth temporarily, and keeps the index up
   * to date.
   *
   * @param depth the number of ready messages in the queue
   */
  async fits(depth: number): Promise<boolean> {
    const [size, isRead] = await this.query((client, { order, reader }) =>
      Promise.all([client.zcard(order), client.exists(reader)]),
    );
    const min = Math.min(this.before, size);
    this.before = size;
    const isFull = size >= MAX_DEAD_LETTERS && depth > size;
    return isRead === 1 || isFull || (depth >= min && depth <= size);
  }

  /**
   * Marks the queue as being scanned until `end` is called on the returned reader.
   *
   * @param alone succeed only if no other process is scanning the queue
   * @returns undefined if `alone` is set and another scan is in progress
   */
  async startReading(alone?: 'alone'): Promise<IndexReader | undefined> {
    const id = randomUUID();
    const mark = () => this.query((client, { reader }) => client.set(reader, id, 'PX', READER_MS));
    const marked = alone
      ? await this.query((client, { reader }) => client.set(reader, id, 'PX', READER_MS, 'NX'))
      : await mark();
    if (marked === null) return undefined;
    const timer = setInterval(() => void mark().catch(() => undefined), READER_MS / 3).unref();
    const acked: string[] = [];
    let removing = Promise.resolve();
    const remove = () => this.remove(acked.splice(0)).catch(() => undefined);
    return {
      removed(id) {
        if (acked.push(id) === 1) removing = removing.then(remove);
      },
      end: async () => {
        clearInterval(timer);
        await removing;
        await this.query(async (client, { reader }) => {
          if ((await client.get(reader)) === id) await client.del(reader);
        }).catch(() => undefined);
      },
    };
  }

  private async query<T>(
    operation: (client: RedisClient['client'], keys: ReturnType<Keys['deadLetters']>) => Promise<T>,
  ): Promise<T> {
    return await this.withRedis((redis) =>
      redis.ask((client) => operation(client, redis.keys.deadLetters(this.queueId))),
    );
  }
}

const indexDeadLetterScript = luaScript(__dirname, 'indexDeadLetter', {
  keys: { order: lua.key, summaries: lua.key, contents: lua.key },
  args: {
    entry: lua.text,
    failedAt: lua.numeral,
    summary: lua.text,
    content: lua.optional(lua.text),
    maxEntries: lua.number,
  },
});

const readDeadLettersScript = luaScript(__dirname, 'readDeadLetters', {
  keys: { order: lua.key, summaries: lua.key },
  args: { after: lua.text, afterScore: lua.text, pageSize: lua.number },
  reply: lua.reply<[last?: string, score?: string, ...summaries: (string | null)[]]>(),
});
