import { randomUUID } from 'node:crypto';

import { readCallbackUrl, recipientOf } from '../callbacks/urls';
import { ValidationError } from '../core/errors';
import { type DispatchOptions, dispatchSchema } from '../domain/settings';
import { readSettings } from '../core/validation';
import { sha256 } from '../core/json';
import { currentTime } from '../core/time';
import { Semaphore } from '../core/semaphore';
import { claimsNamed } from '../messages/claims';
import {
  BrokerAvailability,
  type CheckingPublisher,
  KnownExchanges,
  QueueLengthLimit,
  Window,
} from '../rabbitmq/bulkPublishing';
import { missingQueueExplainer } from '../queues/startFailures';
import { type RedisClient, type WithRedis, withRedisIfFast } from '../redis/client';
import { type Signer, signerOf } from '../redis/signingKeys';
import type { PassOn } from '../messages/grants';
import { countWaitingTasks } from './queueLength';
import {
  checkRound,
  type DispatchRequest,
  idempotencyKey,
  type Origin,
  readRequest,
  type ReadRequest,
} from './request';
import {
  allowlistsOf,
  hasConversations,
  prepare,
  type Prepared,
  type SendingContext,
  sendTask,
} from './sendTask';

export interface DispatchWork {
  readonly count: number;
  /** The request of one item, read just before the item is sent. An error thrown here fails only this item. */
  request(index: number): DispatchRequest;
  /** Where the sender of an item is called when the task has ended. A trigger must be allowed to call there. */
  callbackUrl?(index: number): string | undefined;
  readonly publisher: CheckingPublisher;
  /** What asks for an item. By default it is this call, so that no other call asks for the same task. */
  origin?(index: number): Promise<Origin>;
  /** How many tasks led to an item, each of which sent the next. By default none did. */
  round?(index: number): Promise<number>;
  /** Distinguishes this call from others of the same origin, such as the name of the node. */
  readonly place?: string;
  /** The part of `place` that is the same when the origin asks for its tasks again, by default all. */
  readonly node?: string;
  /**
   * Makes items of one origin with the same content one task. Otherwise each is a task, and the key of the second has
   * its number: if the origin asks again, its tasks have the same keys, in any order.
   */
  readonly mergeEqual?: boolean;
  /** Adds `fingerprint` to the results whose key does not depend on the content. */
  readonly withFingerprint?: boolean;
  /** The keys of earlier calls of the same origin and node, as in a loop. Their items count as well. */
  readonly usedKeys?: ReadonlySet<unknown> | undefined;
  /**
   * Whether the queue already knows a task with this key and content. Without it only duplicates within this
   * call are reported.
   */
  isKnown?(queue: string, key: string, fingerprint: string): Promise<boolean>;
  /**
   * Gives the signing keys and stores large data. Without it tasks cannot name stored payloads, and large
   * data is rejected.
   */
  readonly withRedis?: WithRedis | undefined;
  /**
   * How long tasks that can be sent without Redis wait for it, ms. After that they are sent without the duplicate lookup,
   * and unsigned unless the signing keys are known. By default they wait for the client's own timeouts.
   */
  readonly redisWaitMs?: number | undefined;
  readonly passOn?: PassOn | undefined;
  readonly settings?: DispatchOptions | undefined;
}

export interface Dispatched {
  readonly ok: true;
  readonly task_id: string;
  /** The idempotency key: tasks with the same key and content run once. */
  readonly key: string;
  /** Distinguishes tasks that have the same key. */
  readonly fingerprint?: string;
  readonly message_id: string;
  /** Empty when the task was sent directly to a queue. */
  readonly exchange: string;
  readonly routing_key: string;
  /** ISO time at which a delayed task reaches its queue. */
  readonly due_at?: string;
  /** Names the stored payload that holds the data of the task. */
  readonly claim?: string;
  /** The same task was dispatched before, so this one will not run. */
  readonly duplicate?: true;
}

export interface Failed {
  readonly ok: false;
  readonly error: unknown;
}

export type DispatchResult = Dispatched | Failed;

/**
 * Dispatches tasks: validate, fingerprint, store large data, publish, confirm. Up to `settings.window` messages wait
 * for their confirms at the same time. Results come in the order of the items, and a failed item does not affect the
 * others. When an item is rejected before it is sent, nothing of it is published or stays stored.
 *
 * An item's error is a ValidationError (names the field), a RejectedError (`unroutable`, `nacked`, `not_found`, ...) or
 * an UnavailableError: `unconfirmed` means that the task may have been sent, `queue_full` that it was not.
 *
 * @throws ValidationError when the settings are out of range
 */
export async function dispatch(work: DispatchWork): Promise<DispatchResult[]> {
  return await new Dispatch(work).run();
}

interface PreparedTask extends Prepared {
  readonly key: string;
  /** The key that version 1.0 may have given the same task. */
  readonly formerKey?: string | undefined;
  readonly round: number;
  readonly callbacks: readonly string[];
}

class Dispatch {
  private readonly settings;
  private readonly exchanges: KnownExchanges;
  private readonly queueLengths: QueueLengthLimit;
  private readonly broker = new BrokerAvailability();
  private readonly context: SendingContext;
  /** The first delayed task declares what returns it to its queue, and the publisher remembers that for the others. */
  private readonly declaring = new Semaphore(1);
  /** Or the reason why there is none. Tasks that name no stored payload are then sent unsigned. */
  private signer: Signer | Error = noRedis('Ref', 'references a stored payload');
  /** Resolves when `signer` has its final value. */
  private signerRead: Promise<unknown> | undefined;
  /** Redis has not responded within `redisWaitMs`, nor since then, so optional lookups are skipped. */
  private isRedisDown = false;
  /** The earliest time of sending that the next task may get, ms since 1970. */
  private earliestSentAt = 0;
  private readonly ownOrigin: Origin = { name: randomUUID() };
  /** How many equal items this call has had, by the key of the first. */
  private readonly equal = new Map<string, number>();
  /** Destination, key and content of the tasks that this call has sent. */
  private readonly sent = new Set<string>();

  constructor(private readonly work: DispatchWork) {
    const { publisher, withRedis, passOn } = work;
    this.settings = readSettings(dispatchSchema, work.settings ?? {});
    this.exchanges = new KnownExchanges(publisher);
    const depth = (queue: string) => countWaitingTasks(publisher, this.redisIfUp(), queue);
    this.queueLengths = new QueueLengthLimit({ depth }, this.settings.maxQueueLength);
    const redis = new BrokerAvailability();
    this.context = {
      settings: this.settings,
      publisher: { publish: (message) => this.broker.use(() => publisher.publish(message)) },
      withRedis: withRedis && ((operation) => redis.use(() => withRedis(operation))),
      passOn,
    };
  }

  async run(): Promise<DispatchResult[]> {
    const { count, withRedis } = this.work;
    if (withRedis) await this.connect(withRedis);
    const explain = missingQueueExplainer(this.redisIfUp(), this.work.publisher.vhost);
    const results = new Array<DispatchResult>(count);
    const window = new Window(this.settings.window);
    for (let index = 0; index < count; index += 1) {
      await window.waitForSpace();
      const task = await this.read(index);
      if ('error' in task) {
        results[index] = task;
        continue;
      }
      const sending = this.send(task).then(async (result) => {
        results[index] = result.ok ? result : { ok: false, error: await explain(result.error) };
      });
      window.add(task.body.length, sending);
    }
    await window.waitUntilEmpty();
    return results;
  }

  /** For optional lookups, which do not wait again for a Redis that has just failed. */
  private redisIfUp(): WithRedis | undefined {
    return this.signer instanceof Error || this.isRedisDown ? undefined : this.work.withRedis;
  }

  private async connect(withRedis: WithRedis): Promise<void> {
    this.signerRead = withRedis((redis) => signerOf(redis).ready())
      .catch((error: unknown) => error as Error)
      .then((signer) => (this.signer = signer));
    const { redisWaitMs } = this.work;
    if (redisWaitMs === undefined) {
      await this.signerRead;
      return;
    }
    this.isRedisDown = true;
    const probe = async (redis: RedisClient) => {
      // The signing keys are cached, so having them does not show that Redis is up.
      await Promise.all([
        this.signerRead,
        redis.ask((client) => client.exists(redis.keys.signingKeys())),
      ]);
      this.isRedisDown = false;
    };
    await withRedisIfFast(withRedis, probe, redisWaitMs);
  }

  /** Finds everything that is wrong with an item before any of it is stored or sent. */
  private async read(index: number): Promise<PreparedTask | Failed> {
    const { request, origin, withRedis } = this.work;
    try {
      const prepared = prepare(readRequest(request(index)), this.settings, withRedis !== undefined);
      const round = (await this.work.round?.(index)) ?? 0;
      checkRound(round, this.settings.maxRounds);
      const asker = (await origin?.(index)) ?? this.ownOrigin;
      const callbacks = await this.callbacksOf(prepared.request, index);
      return { ...prepared, round, callbacks, ...this.keysOf(prepared, asker, index) };
    } catch (error) {
      return { ok: false, error };
    }
  }

  /** @throws ValidationError when the sender may not be called there */
  private async callbacksOf(request: ReadRequest, index: number): Promise<string[]> {
    const callbackUrl = this.work.callbackUrl?.(index);
    if (callbackUrl === undefined) return [];
    const { withRedis } = this.context;
    if (!withRedis) throw noRedis('Callback URL', 'is set');
    const { addresses } = await withRedis((redis) => allowlistsOf(redis, request));
    return [recipientOf(readCallbackUrl(callbackUrl, addresses), request.reference.task_id)];
  }

  private keysOf(
    { request, fingerprint }: Prepared,
    origin: Origin,
    index: number,
  ): Pick<PreparedTask, 'key' | 'formerKey'> {
    const { place = '', node = place, mergeEqual, usedKeys } = this.work;
    const keyFor = (asker: Origin) =>
      idempotencyKey(request, fingerprint, asker, `${place} ${index}`);
    if (request.deduplicateBy !== 'content') return { key: keyFor(origin) };
    if (mergeEqual) {
      const { formerName } = origin === 'event' ? {} : origin;
      return { key: keyFor(origin), formerKey: formerName && keyFor({ name: formerName }) };
    }
    const first = keyFor(origin === 'event' ? origin : { name: `${origin.name} ${node}` });
    let count = this.equal.get(first) ?? 0;
    let key: string;
    do {
      key = count === 0 ? first : sha256(`${first} ${count}`);
      count += 1;
    } while (usedKeys?.has(key));
    this.equal.set(first, count);
    return { key };
  }

  private async send(task: PreparedTask): Promise<DispatchResult> {
    const { exchange, routingKey, reference, delayMs } = task.request;
    const { publisher } = this.work;
    try {
      await this.broker.use(async () => {
        await this.exchanges.check(exchange);
        await this.queueLengths.check(exchange === '' ? routingKey : undefined);
        if (delayMs > 0) {
          await this.declaring.run(() => publisher.ensureDelayQueues(routingKey, delayMs));
        }
      });
      const { callbacks } = task;
      const needsSignature =
        task.offload || claimsNamed(reference).length > 0 || callbacks.length > 0;
      // An await would let later tasks overtake this one, so it is avoided once the signer is known.
      if (needsSignature && this.signer instanceof Error) await this.signerRead;
      const { signer } = this;
      if (signer instanceof Error && needsSignature) throw signer;
      const { key, duplicate } = await this.recognise(task);
      const now = Math.max(currentTime(), this.earliestSentAt);
      // It is published only after its data is stored, so the time of sending alone keeps it ahead of the next tasks.
      if (task.offload) this.earliestSentAt = now + 1;
      const { messageId, claim } = await sendTask(
        task,
        { key, now, round: task.round, callbacks },
        this.context,
        signer instanceof Error ? undefined : signer,
      );
      return {
        ok: true,
        task_id: reference.task_id,
        key,
        ...(this.work.withFingerprint &&
          task.request.deduplicateBy !== 'content' && { fingerprint: task.fingerprint }),
        message_id: messageId,
        exchange,
        routing_key: routingKey,
        ...(delayMs > 0 && { due_at: new Date(now + delayMs).toISOString() }),
        ...(claim !== undefined && { claim }),
        ...(duplicate && { duplicate }),
      };
    } catch (error) {
      return { ok: false, error };
    }
  }

  /** The key to send. Duplicates are published as well: the consumer decides whether a task runs. */
  private async recognise(task: PreparedTask): Promise<{ key: string; duplicate: boolean }> {
    const { request, fingerprint, key, formerKey } = task;
    const { exchange, routingKey } = request;
    const isKnown = async (one: string): Promise<boolean> => {
      if (exchange !== '' || !this.work.isKnown || this.isRedisDown) return false;
      return await this.work.isKnown(routingKey, one, fingerprint).catch(() => false);
    };
    if (formerKey !== undefined && (await isKnown(formerKey))) {
      return { key: formerKey, duplicate: true };
    }
    const name = JSON.stringify([exchange, routingKey, key, fingerprint]);
    const isSent = this.sent.has(name);
    this.sent.add(name);
    return { key, duplicate: isSent ? !(await this.countsAgain(task)) : await isKnown(key) };
  }

  /** In a conversation, equal content alone makes no duplicate: a person may type "yes" twice. */
  private async countsAgain({ key, fingerprint, request }: PreparedTask): Promise<boolean> {
    if (key !== fingerprint || request.exchange !== '' || this.isRedisDown) return false;
    const asking = this.work.withRedis?.((redis) => hasConversations(redis, request));
    return (await asking?.catch(() => false)) ?? false;
  }
}

function noRedis(field: string, use: string): ValidationError {
  return new ValidationError(
    field,
    `${use}, but this node has no Agent Swarm Redis credential`,
    'Select the credential that the trigger uses. This node needs Redis to sign the message, or the trigger will not accept this field.',
  );
}
