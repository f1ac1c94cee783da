import { randomUUID } from 'node:crypto';

import { unpackBody } from '../messages/body';
import type { RedisClient, WithRedis } from '../redis/client';
import { type Keys, queueIdOf } from '../redis/keys';
import { luaScript } from '../redis/script';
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

/** Most dead letters of one queue in its index. */
const MAX_DEAD_LETTERS = 100_000;
/** Longest body that can be in the index, unpacked, in bytes. */
const MAX_BODY = 16 * 1024;
/** Dead letters that are read at once. */
const PAGE = 200;
/** How long the mark of a reader stays when its process dies. */
const READER_MS = 15_000;

/** A process that takes messages from the queue. What fails here is made good by the next rebuild of the index. */
export interface IndexReader {
  /** A dead letter was acked. Soon afterwards the index does not have it any more. */
  removed(id: string): void;
  /** Called when the other messages are back in the queue. */
  end(): Promise<void>;
}

/**
 * A copy of a dead-letter queue in Redis, which people can read without taking messages out of the queue. The queue
 * remains the truth: when their numbers differ, the copy is made again (`browse.ts`).
 */
export class DeadLetterIndex {
  /** Its size at the check before: see `fits`. */
  private before = Infinity;

  /** @param queueId of the dead-letter queue: see `queueIdOf` */
  constructor(
    private readonly withRedis: WithRedis,
    private readonly queueId: string,
  ) {}

  /**
   * @param cluster the name that RabbitMQ reports
   * @returns undefined without Redis
   */
  static async of(
    { broker, queue, withRedis }: DeadLetterQueue,
    cluster: string,
  ): Promise<DeadLetterIndex | undefined> {
    if (!withRedis) return undefined;
    const known = clusterOf(cluster, broker.hosts, await withRedis(knownClusters));
    return new DeadLetterIndex(withRedis, queueIdOf(known, broker.vhost, queue));
  }

  /** @param entry name of the entry, by default the id of the dead letter */
  async add(message: DeadLetterMessage, entry?: string): Promise<void> {
    const summary = readDeadLetter(message);
    const isShort = unpackBody(message, MAX_BODY) !== undefined;
    const whole = isShort ? JSON.stringify(readWholeDeadLetter(message, summary)) : '';
    const time = Date.parse(summary.failed_at ?? '') || 0;
    const args = [entry ?? summary.id, time, JSON.stringify(summary), whole, MAX_DEAD_LETTERS];
    await this.withRedis(async (redis) => {
      const { order, summaries, contents } = redis.keys.deadLetters(this.queueId);
      await redis.run(indexDeadLetterScript, [order, summaries, contents], args);
    });
  }

  async remove(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return;
    await this.query(async (client, { order, summaries, contents }) => {
      const hashes = [summaries, contents].map((key) => client.hdel(key, ...ids));
      await Promise.all([client.zrem(order, ...ids), ...hashes]);
    });
  }

  /** Whether it has a dead letter, and whether somebody reads the queue now. */
  async find(id: string): Promise<{ readonly has: boolean; readonly isRead: boolean }> {
    const [time, isRead] = await this.query((client, { order, reader }) =>
      Promise.all([client.zscore(order, id), client.exists(reader)]),
    );
    return { has: time !== null, isRead: isRead === 1 };
  }

  /** The oldest first. */
  async ids(): Promise<string[]> {
    return await this.query((client, { order }) => client.zrange(order, 0, -1));
  }

  /** @param visit returns false to see no more */
  async forEach(visit: (summary: DeadLetterSummary) => boolean): Promise<void> {
    let before = ['', '-inf'];
    while (before.length > 0) {
      const reply = await this.withRedis(async (redis) => {
        const { order, summaries } = redis.keys.deadLetters(this.queueId);
        return (await redis.run(
          readDeadLettersScript,
          [order, summaries],
          [...before, PAGE],
        )) as string[];
      });
      // Answers stay in memory for long after the call, so they are emptied: 10,000 dead letters took 150 MB.
      const texts = reply.splice(0);
      before = texts.splice(0, 2);
      for (const text of texts as (string | null)[]) {
        if (text !== null && !visit(JSON.parse(text) as DeadLetterSummary)) return;
      }
    }
  }

  /** With their contents. Undefined for those that only the queue has. */
  async readWhole(all: readonly DeadLetterSummary[]): Promise<(DeadLetter | undefined)[]> {
    const texts = await this.query((client, { contents }) =>
      Promise.all(all.map(({ id }) => client.hget(contents, id))),
    );
    // Version 1.1 stored the queries of callback URLs.
    return texts.map((text) =>
      text === null ? undefined : withoutCallbackQueries(JSON.parse(text) as DeadLetter),
    );
  }

  /**
   * Whether the queue has as many messages as the index says. While somebody reads the queue fewer wait in it, and the
   * reader keeps the index up to date. While dead letters arrive, the number has to lie between those of two checks.
   *
   * @param depth messages that wait in the queue, read before this call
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
   * Marks the queue as being read.
   *
   * @param alone only when no other process reads it
   * @returns undefined when another process reads it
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

const indexDeadLetterScript = luaScript(__dirname, 'indexDeadLetter');
const readDeadLettersScript = luaScript(__dirname, 'readDeadLetters');
