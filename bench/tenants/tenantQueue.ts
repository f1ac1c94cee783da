import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

import { laneOf } from '../../src/base/domain/names';
import type { ConsumerOptions } from '../../src/base/domain/settings';
import { startForked } from '../../test/support/process/forked';
import type { PlainBroker } from '../../test/support/clients/plainRabbitmq';
import type { Question, Report, TriggerSetup } from './protocol';

export const PREFETCH = 50;
const SAMPLE_EVERY_MS = 100;

export interface Bench extends Pick<TriggerSetup, 'broker' | 'redis'> {
  readonly plain: PlainBroker;
}

/** A new queue and its trigger. */
export interface TenantQueue {
  /** When the trigger's start-up began, as Unix time in ms. */
  readonly since: number;
  /** Publishes one 1 KB task for each entry in `tenants`. */
  send(tenants: readonly string[]): Promise<void>;
  ended(count: number, tenant?: string): Promise<Report>;
  report(): Promise<Report>;
  /** Returns the number of ready messages in the main queue, excluding its lane queues (`<queue>.lane.<n>`). */
  ready(): Promise<number>;
  /** Returns the highest sampled total of unacked messages in the queue and its lane queues (`<queue>.lane.<n>`). */
  maxUnacked(): number;
  close(): Promise<void>;
}

export const fill = (tenant: string, count: number): string[] => Array<string>(count).fill(tenant);

/**
 * Creates a queue, prefills it, and starts its trigger in a child process.
 *
 * @param before the tenant of each task to publish before the trigger starts
 * @param isSampled whether to poll the number of unacked messages, which adds load to RabbitMQ
 */
export async function openTenantQueue(
  { plain, broker, redis }: Bench,
  limits: Partial<ConsumerOptions>,
  runMs: number,
  before: readonly string[],
  isSampled = false,
): Promise<TenantQueue> {
  const queue = `tenants-${randomUUID()}`;
  const settings = { topology: { queue }, prefetch: PREFETCH, drainMs: 0, ...limits };
  const setup: TriggerSetup = { broker, redis, settings, runMs };
  const trigger = await startForked<Question, Report>(join(__dirname, 'trigger.ts'), setup, {
    execArgv: ['--import', 'tsx', '--expose-gc'],
  });
  let index = 0;
  const send = async (tenants: readonly string[]) => {
    for (let from = 0; from < tenants.length; from += 1000) {
      const publishing = tenants.slice(from, from + 1000).map((tenant) => {
        const id = `task-${(index += 1)}`;
        const task = { task_id: id, intent: 'x', tenant, data: { index, text: 'x'.repeat(1000) } };
        return plain.publish(queue, task, { messageId: id });
      });
      await Promise.all(publishing);
    }
  };
  // Start and close the trigger once to declare the queue, so that it can be prefilled.
  await trigger.ask({ kind: 'start' });
  await trigger.ask({ kind: 'close' });
  await send(before);

  const names = [queue];
  let maxUnacked = 0;
  const stop = new AbortController();
  const sample = async () => {
    while (isSampled && !stop.signal.aborted) {
      const next = laneOf(queue, names.length - 1);
      if (await plain.exists(next)) names.push(next);
      let unacked = 0;
      for (const name of names) unacked += await plain.unacked(name);
      maxUnacked = Math.max(maxUnacked, unacked);
      await delay(SAMPLE_EVERY_MS);
    }
  };
  const sampling = sample();
  const { at: since } = await trigger.ask({ kind: 'start' });
  return {
    since,
    send,
    ended: (count, tenant) => trigger.ask({ kind: 'ended', count, tenant }),
    report: () => trigger.ask({ kind: 'report' }),
    ready: async () => (await plain.depth(queue)).ready,
    maxUnacked: () => maxUnacked,
    async close() {
      stop.abort();
      await sampling;
      await trigger.ask({ kind: 'close' });
      await trigger.stop();
      // Delete the queues, so that leftover messages do not slow down later scenarios.
      for (let lane = 0; await plain.exists(laneOf(queue, lane)); lane += 1) {
        await plain.channel.deleteQueue(laneOf(queue, lane));
      }
      await plain.channel.deleteQueue(queue);
    },
  };
}
