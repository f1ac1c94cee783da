import { performance } from 'node:perf_hooks';

import { connect } from 'amqplib';
import { Worker } from 'bullmq';

import type { Consumer, ConsumerEvents } from '../../src';
import { serve } from '../../test/support/process/forked';
import { engineOf, type Urls } from './engine';

/** The variants being compared. `beside` is the engine of another build. */
export type SideName = 'engine' | 'amqplib' | 'bullmq' | 'beside';

/** Start-up settings for the child process that runs one variant. */
export interface Given extends Urls {
  readonly name: SideName;
  /** Maximum number of messages in flight: the prefetch of a consumer, or the concurrency of a BullMQ worker. */
  readonly inFlight: number;
  /** The folder of the compiled package. */
  readonly build: string;
}

export interface Ask {
  /** `declare` creates the queue, so that it can be filled before `work` consumes it. */
  readonly act: 'declare' | 'work';
  readonly queue: string;
  readonly messages: number;
}

export interface Taken {
  readonly ms: number;
  /** CPU time in ms of this process only, excluding RabbitMQ and Redis. */
  readonly cpuMs: number;
}

interface Side {
  declare(queue: string): Promise<void>;
  /**
   * Processes the given number of messages or jobs, and returns the time from the first consume to the last ack or
   * completion.
   */
  work(queue: string, messages: number): Promise<Taken>;
}

function startClock(): () => Taken {
  const [began, cpu] = [performance.now(), process.cpuUsage()];
  return () => {
    const { user, system } = process.cpuUsage(cpu);
    return { ms: performance.now() - began, cpuMs: (user + system) / 1000 };
  };
}

/** Only consumes and acks, which gives the maximum throughput of RabbitMQ and its client. */
async function amqplib({ brokerUrl, inFlight }: Given): Promise<Side> {
  const connection = await connect(brokerUrl);
  return {
    async declare(queue) {
      const channel = await connection.createChannel();
      const quorum = { 'x-queue-type': 'quorum', 'x-delivery-limit': -1 };
      await channel.assertQueue(queue, { durable: true, arguments: quorum });
      await channel.close();
    },
    async work(queue, messages) {
      const channel = await connection.createChannel();
      await channel.prefetch(inFlight);
      // The channel stays open, because closing it can requeue messages whose acks the queue has not yet applied.
      return await new Promise<Taken>((resolve, reject) => {
        const stop = startClock();
        let acked = 0;
        const onMessage: Parameters<typeof channel.consume>[1] = (message) => {
          if (!message) return reject(new Error('the broker cancelled the consumer'));
          channel.ack(message);
          if (++acked === messages) resolve(stop());
        };
        channel.consume(queue, onMessage).catch(reject);
      });
    },
  };
}

/** Runs a BullMQ worker whose jobs finish immediately. The jobs were added with deduplication. */
function bullmq({ storeUrl, inFlight }: Given): Side {
  const connection = { host: '127.0.0.1', port: Number(new URL(storeUrl).port) };
  // Enable the rate limiter, with a limit too high to be reached.
  const limiter = { max: 1_000_000_000, duration: 1000 };
  return {
    declare: () => Promise.resolve(),
    async work(queue, messages) {
      const options = { connection, concurrency: inFlight, limiter, autorun: false };
      const worker = new Worker(queue, () => Promise.resolve(), options);
      await worker.waitUntilReady();
      let completed = 0;
      const over = new Promise<Taken>((resolve, reject) => {
        const stop = startClock();
        worker.on('completed', () => {
          if (++completed === messages) resolve(stop());
        });
        worker.on('failed', (_job, error) => reject(error));
        worker.on('error', reject);
      });
      const running = worker.run();
      const taken = await over.finally(() => worker.close());
      await running;
      return taken;
    },
  };
}

function engine({ build, inFlight, ...urls }: Given): Side {
  const consume = engineOf(urls, build);
  return {
    async declare(queue) {
      const consumer = await consume(queue, inFlight, () => undefined);
      await consumer.close();
    },
    async work(queue, messages) {
      let consumer: Promise<Consumer> | undefined;
      const over = new Promise<Taken>((resolve, reject) => {
        let stop = startClock();
        let done = 0;
        consumer = consume(queue, inFlight, (name, event) => {
          const { result } = event as Partial<ConsumerEvents['settled']>;
          // Start timing at `ready`, when the broker has confirmed the subscription.
          if (name === 'ready') stop = startClock();
          else if (result?.kind !== 'done') reject(new Error(`${name}: ${JSON.stringify(event)}`));
          else if (++done === messages) resolve(stop());
        });
        consumer.catch(reject);
      });
      return await over.finally(async () => (await consumer)?.close());
    },
  };
}

const SIDES = { amqplib, bullmq, engine, beside: engine };

void serve(async (given: Given) => {
  const side = await SIDES[given.name](given);
  return async ({ act, queue, messages }: Ask): Promise<Taken | undefined> => {
    if (act === 'work') return await side.work(queue, messages);
    await side.declare(queue);
    return undefined;
  };
});
