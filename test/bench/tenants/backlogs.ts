import { setTimeout as delay } from 'node:timers/promises';

import { median } from '../../support/median';
import { rounded } from '../shared/benchmark';
import { now } from './protocol';
import { type Bench, fill, openTenantQueue, PREFETCH, type TenantQueue } from './tenantQueue';

export const LIMITS = { tenantAtOnce: 2 };
/** Tasks of the tenant whose delay is measured. */
export const SMALL = 10;

const seconds = (ms: number) => rounded(ms / 1000);

/** How long the tasks of a new tenant take from being sent, ms: the median of some rounds. */
async function timeOfOther(queue: TenantQueue, rounds: number): Promise<number> {
  const times: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const sentAt = now();
    await queue.send(fill(`other-${round}`, SMALL));
    times.push((await queue.ended(SMALL, `other-${round}`)).at - sentAt);
  }
  return median(times);
}

/** One tenant's backlog is in the queue when the trigger starts. Another tenant sends when it is sidelined. */
export async function oneBacklog(bench: Bench, tasks: number, runMs: number, rounds: number) {
  const empty = await openTenantQueue(bench, LIMITS, runMs, [], true);
  const aloneMs = await timeOfOther(empty, rounds);
  await empty.close();

  const queue = await openTenantQueue(bench, LIMITS, runMs, fill('large', tasks), true);
  let peakHeapMb = 0;
  while ((await queue.ready()) > 0) {
    peakHeapMb = Math.max(peakHeapMb, (await queue.report()).heapMb);
    await delay(500);
  }
  const sidelinedMs = now() - queue.since;
  const otherMs = await timeOfOther(queue, rounds);
  const { heapMb, tenantsOutOfOrder, mostAtOnce, deferred } = await queue.report();
  await queue.close();
  return {
    tasks,
    max_unacked: queue.maxUnacked(),
    other_vs_alone: rounded(otherMs / aloneMs, 2),
    sidelined_seconds: seconds(sidelinedMs),
    heap_mb: rounded(heapMb),
    peak_heap_mb: rounded(Math.max(peakHeapMb, heapMb)),
    most_at_once: mostAtOnce,
    in_order: tenantsOutOfOrder === 0,
    deferred,
  };
}

/** Each tenant's tasks stand together in the queue, one tenant after the other. All of them are run. */
export async function manyBacklogs(bench: Bench, tenants: number, each: number, runMs: number) {
  const all = Array.from({ length: tenants }, (_, n) => fill(`tenant-${n}`, each)).flat();
  const queue = await openTenantQueue(bench, LIMITS, runMs, all, true);
  const { at, tenantsOutOfOrder, mostAtOnce, deferred, lanesExhausted } = await queue.ended(
    all.length,
  );
  await queue.close();
  return {
    tenants,
    tasks: all.length,
    seconds: seconds(at - queue.since),
    /** What the runs alone take within the limits. */
    least_seconds: seconds(
      (all.length * runMs) / Math.min(PREFETCH, tenants * LIMITS.tenantAtOnce),
    ),
    max_unacked: queue.maxUnacked(),
    most_at_once: mostAtOnce,
    tenants_in_order: tenants - tenantsOutOfOrder,
    deferred,
    lanes_exhausted: lanesExhausted,
  };
}
