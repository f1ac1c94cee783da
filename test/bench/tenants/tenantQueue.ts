import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

import { laneOf } from '../../../src/domain/names';
import type { ConsumerOptions } from '../../../src/domain/settings';
import { startForked } from '../../support/forked';
import type { PlainBroker } from '../../support/plainRabbitmq';
import type { Question, Report, TriggerSetup } from './protocol';

export const PREFETCH = 50;
const SAMPLE_EVERY_MS = 100;

export interface Bench extends Pick<TriggerSetup, 'broker' | 'redis'> {
  readonly plain: PlainBroker;
}

/** A new queue and its trigger. */
export interface TenantQueue {
  /** When the trigger began to start. */
  readonly since: number;
  /** Publishes a task of 1 KB for each entry. */
  send(tenants: readonly string[]): Promise<void>;
  ended(count: number, tenant?: string): Promise<Report>;
  report(): Promise<Report>;
  /** Messages in the queue itself, without its lanes. */
  ready(): Promise<number>;
  /** The most messages that RabbitMQ has shown as unacknowledged, in the queue and its lanes together. */
  maxUnacked(): number;
  close(): Promise<void>;
}

export const fill = (tenant: string, count: number): string[] => Array<string>(count).fill(tenant);

/**
 * @param before tenants of the tasks that are in the queue when the trigger starts
 * @param isSampled whether the unacknowledged messages are watched, which costs RabbitMQ some time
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
  // Declares the queue.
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
      for (const name of names) unacked += (await plain.unacked(name)) || 0;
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
      // Later scenarios must not pay for what is left.
      for (let lane = 0; await plain.exists(laneOf(queue, lane)); lane += 1) {
        await plain.channel.deleteQueue(laneOf(queue, lane));
      }
      await plain.channel.deleteQueue(queue);
    },
  };
}
