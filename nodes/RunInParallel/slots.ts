import type { IExecuteFunctions } from 'n8n-workflow';

import { FullWorker, sleep } from '../../src';
import { requireRedis } from '../AgentSwarm/credentials';
import type { ChainLink } from '../internals/callChain';
import { type ConcurrencyLimit, countWorkers } from '../internals/concurrency';

/*
 * An execution that waits in place keeps its slot of n8n's concurrency limit, and its children need slots too. Invariant: at
 * least one slot of the installation is not held by a waiting execution. The children then always make progress, however slow
 * they are and whatever else is queued, so no timeout has to guess.
 */

/** The permission to keep a slot while waiting. */
export interface HeldSlot {
  /** Resolves if all other workers are gone or full later, and stay so. */
  readonly starved: Promise<void>;
  release(): void;
}

/** How often a full worker renews its registration, ms. */
const RENEW_MS = 10_000;
/** Renewals in a row without a free worker after which the children count as starved. Workers may restart meanwhile. */
const MAX_STARVED_RENEWALS = 6;

/** The outermost executions that wait in this process, each with the number of its nodes that wait. */
const waiting = new Map<string, number>();

/** This worker's entries among the full workers. Its executions may use different Redis credentials. */
const registrations = new Set<FullWorker>();

const never = () => new Promise<void>(() => undefined);

/**
 * @param root the outermost execution, whose slot its sub-workflows share
 * @returns undefined when no slot would be left for the children
 */
export async function holdSlot(
  context: IExecuteFunctions,
  root: ChainLink,
  limit: ConcurrencyLimit | undefined,
): Promise<HeldSlot | undefined> {
  if (!limit || !usesSlot(root, limit)) return { starved: never(), release: () => undefined };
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
  // An entry that cannot be removed expires.
  await Promise.allSettled(all.map((worker) => worker.unregister()));
}

/** A sub-workflow that nobody waits for runs outside the limit, and in regular mode so do tests and error workflows. */
function usesSlot({ mode, isDetached }: ChainLink, limit: ConcurrencyLimit): boolean {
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
