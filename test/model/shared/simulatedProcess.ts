import type { CallbackSettings } from '../../../src/engine/callbacks/urls';
import type { JobName } from '../../../src/engine/consumer/setup/jobTable';
import { createConsumerContext, type ConsumerContext } from '../../../src/engine/consumer/wiring';
import type { SessionChannel } from '../../../src/engine/consumer/delivery/deliveries';
import { processDelivery } from '../../../src/engine/consumer/delivery/processDelivery';
import { ClosedError, UnavailableError } from '../../../src/base/core/errors';
import { Jobs } from '../../../src/base/core/jobs';
import {
  brokerSchema,
  type ConsumerSettings,
  type ConversationSettings,
} from '../../../src/base/domain/settings';
import type { RunHost } from '../../../src/base/domain/host';
import type { SettleResult } from '../../../src/base/domain/task';
import type { Delivery, Outgoing } from '../../../src/base/domain/message';
import { delayRoute } from '../../../src/base/rabbitmq/delayQueues';
import type { RedisClient } from '../../../src/base/redis/client';
import { primariesOf } from '../../../src/base/redis/connection';
import type { Notification } from './redis';
import { SimulatedChannel, type Message, type SimulatedBroker } from './simulatedBroker';
import { publishers } from './simulatedPublishers';

/**
 * How a pending call is executed: normally (`answered`), with its reply held back (`unanswered`), or with the
 * connection lost before or after the call takes effect.
 */
export type CallEnd = 'answered' | 'unanswered' | 'lost_before' | 'lost_after';

/** A call to Redis or RabbitMQ that is suspended until the test executes it with `step`. */
interface PendingCall {
  readonly name: string;
  act(): Promise<unknown>;
  answer?: () => void;
  resolve(value: unknown): void;
  reject(error: Error): void;
}

export interface ProcessOptions {
  readonly name: string;
  readonly broker: SimulatedBroker;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  readonly conversation?: ConversationSettings;
  /** The jobs that run only when the test asks. By default, these renew leases and poll for pending outcomes. */
  readonly manualJobs?: readonly JobName[];
  readonly backlogCapacity?: number;
  readonly callbacks?: CallbackSettings;
  /** The key for signing and verifying messages, with its secret in Base64. By default the process has no key. */
  readonly signingKey?: { readonly id: string; readonly secret: string };
  readonly host: RunHost;
  /** Called when a delivery is settled, or fails with an unexpected error. */
  ended(result: SettleResult | Error): void;
}

let epochs = 0;

/**
 * A simulated consumer process. It runs the real delivery-handling code, but suspends every Redis and RabbitMQ call
 * until the test executes it. The test thereby controls the interleaving, and can inject a fault at any call.
 */
export class SimulatedProcess {
  readonly calls: PendingCall[] = [];
  isAlive = true;
  readonly ctx: ConsumerContext;
  private readonly listeners = new Map<string, ((text: string) => void)[]>();
  private channel: SimulatedChannel;
  private closing = new AbortController();
  /** Whether this process has confirmed a queue pause to Redis and has not yet seen the queue resume. */
  private hasConfirmedPause = false;

  constructor(protected readonly options: ProcessOptions) {
    const { name, broker, queueId, settings, host, manualJobs = ['leases', 'outcomes'] } = options;
    const { deadLettered } = host;
    publishers.set(name, {
      publish: (message) => this.publish(message),
      checkExchange: () => Promise.resolve(),
    });
    this.channel = new SimulatedChannel(broker, ++epochs);
    // Do not poll for retries that should start early, for a pause or for cancellations. Polling would make each test case
    // several times slower. These jobs still run on a notification or when the test asks.
    const manual: JobName[] = ['releasedRetries', 'controls', 'cancellations', ...manualJobs];
    this.ctx = createConsumerContext({
      jobs: new Jobs({ manual, onError: () => undefined }),
      settings,
      conversation: options.conversation,
      backlogCapacity: options.backlogCapacity,
      callbacks: options.callbacks,
      broker: brokerSchema.parse({ hosts: [{ host: 'none', port: 1 }], connectionName: name }),
      redis: this.withPendingCalls(options.redis),
      queueId,
      deadQueueId: `${queueId}.dead`,
      host: {
        ...host,
        start: (items) => {
          if (this.hasConfirmedPause)
            options.ended(new Error('a run started in a confirmed pause'));
          return host.start(items);
        },
        deadLettered: deadLettered && ((failed) => this.callHost(() => deadLettered(failed))),
      },
      workflow: { name: 'a model' },
      emit(name, event) {
        if (name === 'internal_error') options.ended(new Error(JSON.stringify(event)));
        // Also collect task results from the consumer's events. A task at a Wait node can end while none of its
        // messages is being processed, so an event is the only report of its result.
        if ('result' in event) options.ended(event.result);
      },
      delayRoute: (delayMs, priority) => delayRoute(delayMs, settings.topology.queue, priority),
      hasDeadLetter: async (id) => broker.deadLetters.some(({ messageId }) => messageId === id),
    });
    this.ctx.controls.onChange(() => this.nextSession());
  }

  get name(): string {
    return this.options.name;
  }

  get unacked(): Message[] {
    return [...this.channel.unacked.values()];
  }

  heartbeat(): void {
    this.ctx.controls.sync().catch(() => undefined);
  }

  /** Takes a ready message and begins to process it. */
  take(index: number): void {
    const { channel } = this;
    const { signal } = this.closing;
    let isAcked = false;
    const ack = ({ number }: { number: number }) => {
      isAcked = true;
      if (!channel.isOpen) return;
      // A sent ack may reach the broker at any later time, or never, if the channel ends first.
      void this.call('ack', async () => channel.ack(number));
    };
    const restart = () => this.loseChannel();
    const delivery = channel.take(index);
    // When the queue is paused, requeue the delivery if it is still unacked. Production code uses `HandBack` for this,
    // but that class needs a full RabbitMQ subscription, which this simulation does not create.
    const handBack = () => signal.aborted && !isAcked && channel.requeue(delivery.tag.number);
    this.receive(delivery, { ack, signal, restart })
      .finally(handBack)
      .then(
        (result) => result && this.options.ended(result),
        (error: unknown) => {
          if (!(error instanceof ClosedError)) this.options.ended(error as Error);
        },
      );
  }

  /** Executes the pending call at `index`, then lets the consumer code run until it blocks again. */
  async step(index = 0, end: CallEnd = 'answered'): Promise<void> {
    const call = this.calls[index % this.calls.length];
    if (!call) return;
    if (call.answer) {
      this.remove(call);
      call.answer();
    } else if (end === 'lost_before' && call.name !== 'ack') {
      this.remove(call);
      call.reject(connectionLost('unreachable'));
    } else {
      await this.happen(call, end);
    }
    await settled();
  }

  async steps(count: number): Promise<void> {
    for (let step = 0; step < count; step += 1) await this.step();
  }

  notify({ channel, text }: Notification): void {
    if (this.isAlive) this.listeners.get(channel)?.forEach((hear) => hear(text));
  }

  /** Kills the process, discarding its pending calls and requeuing its unacked messages. */
  crash(): void {
    this.isAlive = false;
    this.calls.length = 0;
    this.channel.close();
  }

  /** Simulates a lost or closed AMQP channel. The process and its runs continue on a new channel. */
  loseChannel(): void {
    this.channel.close();
    this.nextSession();
    for (const ack of this.calls.filter(({ name }) => name === 'ack')) this.remove(ack);
    this.channel = new SimulatedChannel(this.options.broker, ++epochs);
  }

  private nextSession(): void {
    this.closing.abort();
    this.ctx.driver.endSession();
    if (!this.ctx.controls.isPaused) this.closing = new AbortController();
  }

  /**
   * Processes a delivery. With conversations enabled this returns `undefined`, and the result is emitted as an event.
   */
  private async receive(
    delivery: Delivery,
    channel: SessionChannel,
  ): Promise<SettleResult | undefined> {
    const { conversations, deliveries } = this.ctx;
    if (!conversations) return await processDelivery(delivery, channel, this.ctx);
    await conversations.receive(delivery, channel, (task) => deliveries.process(task, channel));
    return undefined;
  }

  private async happen(call: PendingCall, end: CallEnd): Promise<void> {
    const isAck = call.name === 'ack';
    let answer: () => void;
    try {
      const value = await call.act();
      answer =
        end === 'lost_after' && !isAck
          ? () => call.reject(connectionLost('unconfirmed'))
          : () => call.resolve(value);
    } catch (error) {
      answer = () => call.reject(error as Error);
    }
    if (end === 'unanswered' && !isAck) {
      call.answer = answer;
      return;
    }
    this.remove(call);
    answer();
  }

  private remove(call: PendingCall): void {
    this.calls.splice(this.calls.indexOf(call), 1);
  }

  protected async call<T>(name: string, act: () => Promise<T>): Promise<T> {
    return await new Promise<T>((resolve, reject) => {
      if (this.isAlive) this.calls.push({ name, act, resolve, reject });
    });
  }

  /** Makes a call that the host itself repeats until it succeeds. */
  private async callHost(act: () => Promise<void>): Promise<void> {
    await this.call('host', act).catch(() => this.callHost(act));
  }

  private async publish(message: Outgoing): Promise<void> {
    await this.call('publish', async () => this.options.broker.publish(message));
  }

  private withPendingCalls(redis: RedisClient): RedisClient {
    const own: Pick<RedisClient, 'client' | 'run' | 'ask' | 'listen' | 'close'> = {
      // The memory check makes one call per primary. Show it a single primary, so that a test's number of steps reaches
      // the same point on Redis Cluster. Commands for keys go through `run` and `ask`, which use the whole cluster.
      client: primariesOf(redis.client)[0] ?? redis.client,
      run: async (script, keys, args) => {
        const key = this.options.signingKey;
        if (key && script.name === 'signingKeys')
          return [Date.now(), '0', key.id, key.id, key.secret];
        // Skip the scripts for the dead-letter index, signing keys and counters, which do not affect a task's state.
        if (['indexDeadLetter', 'signingKeys', 'addCounts'].includes(script.name)) return [];
        // Also skip the scripts for the task lists and the task ID index. That index only affects cancelling a task by
        // ID, which is not simulated.
        if (['addToList', 'relistTasks', 'indexIds'].includes(script.name)) return [];
        return await this.call(script.name, async () => {
          const reply = await redis.run(script, keys, args);
          if (script.name === 'controlQueue') {
            const [, pauseId] = reply as string[];
            this.hasConfirmedPause = pauseId !== '' && pauseId === args.at(-1);
          }
          return reply;
        });
      },
      ask: (act) => this.call('ask', () => redis.ask(act)),
      listen: (channel, hear) => {
        this.listeners.set(channel, [...(this.listeners.get(channel) ?? []), hear]);
        return () => undefined;
      },
      close: () => undefined,
    };
    return new Proxy(redis, {
      get: (target, name) =>
        (name in own
          ? own[name as keyof typeof own]
          : target[name as keyof RedisClient]) as unknown,
    });
  }
}

/**
 * Yields to the event loop until all code is blocked on a pending call or a timer. Redis calls are batched for only one
 * turn of the loop, so a few turns are enough.
 */
export async function settled(): Promise<void> {
  for (let turn = 0; turn < 4; turn += 1) await new Promise((resolve) => setImmediate(resolve));
}

function connectionLost(code: 'unreachable' | 'unconfirmed'): UnavailableError {
  return new UnavailableError(code, 'the connection was lost', 'Wait.');
}
