import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';

import { closeIdlePublishers, withPublisher } from '../../../src/base/rabbitmq/publisher';
import { Consumer } from '../../../src/engine/consumer/consumer';
import type { ConsumerStart } from '../../../src/engine/consumer/wiring';
import {
  type DeliveryState,
  INSPECT,
  isIdle,
  type TriggerState,
} from '../../../src/engine/consumer/delivery/inspect';
import type { ConsumerEvents, EventName } from '../../../src/base/domain/events';
import type { Headers } from '../../../src/base/domain/message';
import type { DeliveryItem, RunHost } from '../../../src/base/domain/host';
import {
  brokerSchema,
  consumerSchema,
  type ConversationOptions,
  conversationSchema,
  redisSchema,
  type BrokerSettings,
  type ConsumerOptions,
  type ConsumerSettings,
  type RedisSettings,
} from '../../../src/base/domain/settings';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { closeIdleRedisClients, withRedis } from '../../../src/base/redis/client';
import { signerOf, type Signer } from '../../../src/base/redis/signingKeys';
import { integrationServers, withLatency } from '../servers/integrationServers';
import { connectPlainBroker, type PlainBroker } from '../clients/plainRabbitmq';
import { connectPlainRedisAt, type AnyPlainRedis } from '../clients/plainRedis';
import type { RabbitMqNode } from '../servers/rabbitMqNode';
import type { RedisAddress } from '../servers/redisAddress';
import { closeIdleReleases, type Engine } from '../releases/release';
import { until } from '../time/until';
import { Watchers } from '../time/watchers';
import { borrowVhost, type BorrowedVhost } from '../servers/vhostPool';
import { startRedis, type RedisServer } from '../servers/redis';

export type Happened = { [N in EventName]: { name: N; event: ConsumerEvents[N] } }[EventName];

export type TriggerOptions = Partial<ConsumerOptions> & {
  readonly conversation?: ConversationOptions | undefined;
  readonly spillLanes?: number | undefined;
};

/** Consumer options under which a blocked task is not requeued while a test waits. */
export const LONG_HOLD = { holdMs: 600_000 } as const;

/** Consumer options that dead-letter a failed task without retrying it. */
export const NO_RETRY = { retry: { ifRunFails: 'dead_letter' } } as const;

/**
 * Parses consumer settings with the usual defaults, except for an initial retry backoff of one second. `batchWaitMs`
 * may exceed its maximum of a minute, which a test would wait out if a full batch failed to start.
 */
export const settingsOf = (
  { retry, batchWaitMs, ...options }: ConsumerOptions,
  schema = consumerSchema,
): ConsumerSettings => ({
  ...schema.parse({ ...options, retry: { baseMs: 1000, ...retry } }),
  ...(batchWaitMs !== undefined && { batchWaitMs }),
});

/**
 * Runs tasks in place of n8n, and records each run. `script` returns a run's outcome, or undefined to leave the run
 * open until the test ends it. Without a script, every run succeeds immediately.
 */
export class TestHost implements RunHost {
  readonly runs: { items: readonly DeliveryItem[]; end(end: RunEnd): void }[] = [];
  /** Describes each trigger that uses this host, for the error of a timeout. */
  readonly triggers: (() => string)[] = [];
  private readonly watchers = new Watchers(() =>
    [`${this.runs.length} runs started`, ...this.triggers.map((describe) => describe())].join('\n'),
  );

  constructor(private readonly script?: (items: readonly DeliveryItem[]) => RunEnd | undefined) {}

  start(items: readonly DeliveryItem[]): Promise<RunEnd> {
    const scripted = this.script ? this.script(items) : { kind: 'succeeded' as const };
    return new Promise((resolve) => {
      this.runs.push({ items, end: resolve });
      if (scripted) resolve(scripted);
      this.watchers.changed();
    });
  }

  async started(count: number): Promise<void> {
    await this.watchers.until(() => this.runs.length >= count);
  }
}

export interface MoreStart extends Partial<ConsumerStart> {
  /**
   * How many messages may wait in memory for a tenant limit, or for an earlier task with the same idempotency key.
   * Tests lower it to create a backlog with only a few tasks.
   */
  readonly backlogCapacity?: number;
  /** The engine of a released version, to use instead of the current source. */
  readonly engine?: Pick<Engine, 'Consumer' | 'consumerSchema'>;
}

export interface RunningConsumer {
  readonly consumer: Consumer;
  readonly host: TestHost;
  readonly happened: Happened[];
  /** Resolves with the first matching consumer event, waiting for it if it has not been emitted yet. */
  event<N extends EventName>(
    name: N,
    fits?: (event: ConsumerEvents[N]) => boolean,
  ): Promise<ConsumerEvents[N]>;
  /** Waits until this many deliveries are settled. */
  settled(count: number): Promise<ConsumerEvents['settled'][]>;
  /** Returns where each delivery is, and what else the trigger is doing. A released engine does not support this. */
  inspect(): TriggerState;
  /** Waits until the trigger's state fits, and returns that state. A timeout error shows the last state. */
  until(fits: (state: TriggerState) => boolean): Promise<TriggerState>;
  /** Waits until the trigger holds exactly `count` deliveries that have the given properties. */
  holds(count: number, like?: Partial<DeliveryState>): Promise<void>;
  /**
   * Waits until the trigger has nothing left to settle, publish or write. It cannot know of messages that have yet to
   * reach it, so first wait for what was sent, for example with `settled`.
   */
  idle(): Promise<void>;
  close(): Promise<void>;
}

/** Returns a trigger's deliveries that have the given properties. */
export const deliveriesLike = ({ deliveries }: TriggerState, like: Partial<DeliveryState>) =>
  deliveries.filter((one) =>
    Object.entries(like).every(([name, value]) => one[name as keyof DeliveryState] === value),
  );

/**
 * An integration test fixture: an isolated vhost and Redis key prefix, with independent clients (`plain` and `keys`) to
 * inspect them.
 */
export interface World {
  readonly vhostUrl: string;
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  readonly plain: PlainBroker;
  readonly keys: AnyPlainRedis;
  /**
   * Returns a message signer like the one that this package's nodes use. It caches its keys, so it keeps working while
   * Redis is unavailable.
   */
  signer(): Promise<Signer>;
  /** Publishes a signed message, as this package's nodes do, so that consumers trust its headers. */
  publishSigned(queue: string, body: object, headers: Headers, messageId?: string): Promise<void>;
  consume(
    options: TriggerOptions & { queue?: string },
    host?: TestHost,
    more?: MoreStart,
  ): Promise<RunningConsumer>;
  /** Closes every consumer and client. */
  end(): Promise<void>;
}

/**
 * Creates an integration test fixture, by default on the shared servers.
 *
 * @param at a Redis to use instead of the shared server
 * @param given a vhost to use instead of borrowing one from the pool
 * @param node the RabbitMQ node of that vhost, if it is not the shared node
 */
export async function newWorld(
  at: RedisAddress = integrationServers().redis,
  given?: BorrowedVhost,
  node: RabbitMqNode = integrationServers().broker,
): Promise<World> {
  const vhost = given ?? (await borrowVhost(node));
  const vhostUrl = vhost.url;
  const keys = await connectPlainRedisAt(at, `test-${randomUUID()}`);
  const plain = await connectPlainBroker(vhostUrl, node);
  const url = new URL(vhostUrl);
  const broker = brokerSchema.parse({
    hosts: [{ host: '127.0.0.1', port: withLatency(node.port) }],
    vhost: decodeURIComponent(url.pathname.slice(1)),
  });
  const address = at.kind === 'standalone' ? { ...at, port: withLatency(at.port) } : at;
  const redis = redisSchema.parse({ ...address, prefix: keys.prefix });
  const open: RunningConsumer[] = [];
  let signing: Promise<Signer> | undefined;
  const signer = () => (signing ??= withRedis(redis, (opened) => signerOf(opened).ready()));
  return {
    signer,
    vhostUrl,
    broker,
    redis,
    plain,
    keys,
    async publishSigned(queue, body, headers, messageId = randomUUID()) {
      const message = {
        exchange: '',
        routingKey: queue,
        messageId,
        headers,
        properties: {},
        body: Buffer.from(JSON.stringify(body)),
      };
      const signed = (await signer()).sign(message);
      await withPublisher(broker, (publisher) => publisher.publish(signed));
    },
    async consume({ queue = 'work', ...options }, host = new TestHost(), more = {}) {
      const running = await startConsumer({ broker, redis }, { queue, ...options }, host, more);
      open.push(running);
      return running;
    },
    async end() {
      await closeTriggers(open);
      await closeIdlePublishers();
      await closeIdleRedisClients();
      await closeIdleReleases();
      await plain.close();
      await keys.close();
      await vhost.giveBack();
    },
  };
}

export async function closeTriggers(triggers: readonly RunningConsumer[]): Promise<void> {
  // End all running executions first, because even a closed consumer keeps renewing the leases of running tasks.
  for (const { host } of triggers) for (const run of host.runs) run.end({ kind: 'succeeded' });
  await Promise.all(triggers.map((running) => running.close()));
}

interface ServerOptions {
  /** Whether each test gets a fresh fixture (the default), or all tests of the file or `describe` block share one. */
  readonly per?: 'test' | 'file';
  /** Gives each fixture a standalone Redis with these options, which a test may fill, configure or restart. */
  readonly ownRedis?: Parameters<typeof startRedis>[0];
}

/**
 * Gives the tests of a file a `World`. With a fixture per test, it also fixes `Math.random` at 0.5, so that jittered
 * delays last half their maximum. A very short delay could otherwise expire before the test observes it.
 *
 * Jest runs hooks in the order of their registration, so register a cleanup that needs the fixture before this call.
 *
 * @returns an object that the hooks populate; `redisServer` requires `ownRedis`
 */
export function useServers({ per = 'test', ownRedis }: ServerOptions = {}) {
  const world = {} as World & { readonly redisServer: RedisServer };
  const [before, after] = per === 'test' ? [beforeEach, afterEach] : [beforeAll, afterAll];
  let redisServer: RedisServer | undefined;
  before(async () => {
    redisServer = ownRedis && (await startRedis(ownRedis));
    const at: RedisAddress | undefined = redisServer && {
      kind: 'standalone',
      host: redisServer.host,
      port: redisServer.port,
    };
    Object.assign(world, await newWorld(at), { redisServer });
    if (per === 'test') jest.spyOn(Math, 'random').mockReturnValue(0.5);
  });
  after(async () => {
    try {
      await world.end?.();
    } finally {
      jest.restoreAllMocks();
      await redisServer?.stop();
    }
  });
  return world;
}

const SHOWN_EVENTS = 20;

export async function startConsumer(
  servers: { broker: BrokerSettings; redis: RedisSettings },
  { queue, conversation, spillLanes, ...options }: TriggerOptions & { queue: string },
  host: TestHost,
  { engine = { Consumer, consumerSchema }, ...more }: MoreStart = {},
): Promise<RunningConsumer> {
  const happened: Happened[] = [];
  const describe = (): string => {
    const state = INSPECT in consumer ? JSON.stringify(inspect()) : 'unknown in this release';
    const events = happened.slice(-SHOWN_EVENTS).map((one) => JSON.stringify(one));
    return [
      `The trigger's state is ${state}`,
      `The last of its ${happened.length} events:`,
      ...events,
    ].join('\n');
  };
  const watchers = new Watchers(describe);
  const consumer = await engine.Consumer.start({
    ...servers,
    settings: settingsOf({ topology: { queue }, drainMs: 2000, ...options }, engine.consumerSchema),
    host,
    conversation: conversation && conversationSchema.parse(conversation),
    spillLanes,
    workflow: { name: 'a test' },
    connect: 'fail_fast',
    emit(name, event) {
      happened.push({ name, event } as Happened);
      watchers.changed();
    },
    ...more,
  });
  const inspect = () => consumer[INSPECT]();
  const eventsNamed = <N extends EventName>(name: N) =>
    happened.filter((one) => one.name === name).map(({ event }) => event as ConsumerEvents[N]);
  host.triggers.push(describe);
  const untilState: RunningConsumer['until'] = (fits) =>
    until('The state of the trigger', () => [inspect()].find(fits)).catch((cause: unknown) => {
      throw new Error(describe(), { cause });
    });
  // A trigger registers its queue in the background, and many tests look the queue up at once.
  while (INSPECT in consumer && inspect().busyJobs.includes('queueHeartbeat')) await delay(2);
  return {
    consumer,
    host,
    happened,
    inspect,
    until: untilState,
    async holds(count, like = {}) {
      await untilState((state) => deliveriesLike(state, like).length === count);
    },
    async idle() {
      await untilState(isIdle);
    },
    async event(name, fits = () => true) {
      await watchers.until(() => eventsNamed(name).some(fits));
      return eventsNamed(name).find(fits) as ConsumerEvents[typeof name];
    },
    async settled(count) {
      await watchers.until(() => eventsNamed('settled').length >= count);
      return eventsNamed('settled');
    },
    close: () => consumer.close(),
  };
}
