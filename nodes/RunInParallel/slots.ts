import type { IExecuteFunctions } from 'n8n-workflow';

import { FullWorker, sleep } from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { type ConcurrencyLimit, countWorkers } from '../lib/n8nInternals/instance/concurrency';
import type { ChainLink } from '../lib/n8nInternals/otherExecutions/callChain';

/*
 * Prevents deadlock under n8n's concurrency limit. An execution that waits without suspending keeps its concurrency
 * slot. If waiting executions held every slot, their child tasks could never run.
 *
 * Invariant: waiting executions always leave at least one slot in the n8n installation for other work. Child tasks
 * therefore make progress, however slow they are and whatever else is queued. No timeout is needed to detect deadlock.
 *
 * A worker is "full" when waiting executions hold all of its slots. Full workers are registered in Redis.
 */

/** Permission for an execution to keep its n8n concurrency slot while it waits for child tasks. */
export interface HeldSlot {
  /**
   * Resolves if the child tasks have been unable to run for about a minute, because waiting executions occupy every
   * concurrency slot of every n8n worker.
   */
  readonly starved: Promise<void>;
  release(): void;
}

/** How often an n8n worker renews the Redis entry that says it has no concurrency slot left for child tasks, in ms. */
const RENEW_MS = 10_000;
/**
 * The wait for child tasks counts as deadlocked when this many checks in a row find every n8n worker full. One check is
 * not enough, because a worker may just be restarting.
 */
const MAX_STARVED_RENEWALS = 6;

/** The number of Run in Parallel nodes in this process that are blocked on child tasks, by top-level execution ID. */
const waiting = new Map<string, number>();

/**
 * The Redis entries that mark this worker as full: waiting executions hold all of its concurrency slots. There can be
 * several entries, because executions may use different Redis credentials.
 */
const registrations = new Set<FullWorker>();

const never = () => new Promise<void>(() => undefined);

/**
 * Requests permission for an execution to keep its n8n concurrency slot while it blocks on its child tasks.
 *
 * @param root the top-level execution, whose slot its sub-workflows share
 * @returns undefined if no slot would be left for the child tasks
 */
export async function holdSlot(
  context: IExecuteFunctions,
  root: ChainLink,
  limit: ConcurrencyLimit,
): Promise<HeldSlot | undefined> {
  const count = (change: number) => {
    const nodes = (waiting.get(root.id) ?? 0) + change;
    if (nodes > 0) waiting.set(root.id, nodes);
    else waiting.delete(root.id);
  };
  const isFull = () => waiting.size >= limit.slots;
  count(1);
  let worker: FullWorker | undefined;
  const released = new AbortController();
  const release = () => {
    released.abort();
    count(-1);
    if (!isFull()) void leaveFullWorkers();
  };
  if (!isFull()) return { starved: never(), release };
  try {
    if (limit.of === 'worker') {
      worker = new FullWorker(await requireRedis(context), context.getInstanceId(), 3 * RENEW_MS);
      registrations.add(worker);
    }
    if (worker && (await worker.register((await countWorkers(context)) ?? 1))) {
      const isNeeded = () => !released.signal.aborted && isFull();
      return { starved: untilStarved(context, worker, isNeeded, released.signal), release };
    }
  } catch (error) {
    release();
    throw error;
  }
  release();
  return undefined;
}

async function leaveFullWorkers(): Promise<void> {
  const all = [...registrations];
  registrations.clear();
  // Ignore failures: a registration that cannot be removed expires on its own.
  await Promise.allSettled(all.map((worker) => worker.unregister()));
}

/**
 * Returns whether an execution counts towards n8n's concurrency limit. Fire-and-forget sub-workflows never count. In
 * regular mode, test runs and error workflows do not count either.
 */
export function usesSlot({ mode, isDetached }: ChainLink, limit: ConcurrencyLimit): boolean {
  if (limit.of === 'worker') return !(mode === 'integrated' && isDetached);
  return mode === 'webhook' || mode === 'trigger' || mode === 'chat';
}

async function untilStarved(
  context: IExecuteFunctions,
  worker: FullWorker,
  isNeeded: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  for (let starved = 0; starved < MAX_STARVED_RENEWALS;) {
    await sleep(RENEW_MS, signal);
    const workers = isNeeded() ? await countWorkers(context) : undefined;
    if (!isNeeded()) return await never();
    const hasRoom = await worker.renew(workers ?? Infinity).catch(() => true);
    starved = hasRoom ? 0 : starved + 1;
  }
}
