import type { IExecuteFunctions } from 'n8n-workflow';

import {
  awaitGroup,
  beginInPlaceWait,
  isFollowed,
  retryWhileUnavailable,
} from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { nodeError } from '../lib/forms/errors';
import { behaviourOf } from '../lib/forms/versions';
import { concurrencyLimit } from '../lib/n8nInternals/instance/concurrency';
import type { ChainLink } from '../lib/n8nInternals/otherExecutions/callChain';
import { findWaitingCaller } from './callers';
import { describeStarvation, failWith, postpone, refuseLastSlot, type Shortage } from './noSlot';
import { type HeldSlot, holdSlot, usesSlot } from './slots';
import type { StopGuard } from './stopGuard';
import type { SentGroup } from './types';
import { Waiter } from './waiter';

export interface InPlace {
  /**
   * Resolves when all groups of child tasks have finished. Rejects with the abort reason if the execution is stopped
   * first.
   */
  wait(groups: readonly SentGroup[]): Promise<void>;
  /** Releases the held concurrency slot. Must be called exactly once, even if `wait` was never called. */
  release(): void;
}

/**
 * Decides how the execution will wait for its child tasks: it either blocks ("waits in place") or is suspended. Call
 * this before sending any task.
 *
 * @returns undefined if the execution should be suspended
 * @throws NodeOperationError if the execution must block, but would leave too few concurrency slots for its child
 *   tasks: see `noSlot.ts`
 */
export async function prepareInPlace(
  context: IExecuteFunctions,
  chain: readonly ChainLink[],
  guard: StopGuard,
): Promise<InPlace | undefined> {
  const limit = concurrencyLimit();
  const trigger = context.getExecutionContext?.()?.triggerNode?.name;
  const caller = findWaitingCaller(chain, { trigger, isWorker: limit?.of === 'worker' });
  const root = chain.at(-1);
  if (!caller || !root) return undefined;
  const release =
    limit && usesSlot(root, limit)
      ? await keepSlot(root, guard, {
          context,
          caller,
          limit,
          waiter: await Waiter.open(context, root, limit),
        })
      : () => undefined;
  if (!release) return undefined;
  return {
    release,
    async wait(groups) {
      if (groups.length === 0) return;
      const { signal } = guard;
      const withRedis = await requireRedis(context);
      try {
        const limitMs = Math.max(...groups.map(({ deadlineMs }) => deadlineMs));
        await retryWhileUnavailable(() => beginInPlaceWait(root.id), { signal, limitMs });
        for (const { id, deadlineMs } of groups) {
          const end = await awaitGroup(withRedis, id, { deadlineMs, signal });
          if (end === 'abandoned') throw guard.abandoned();
        }
      } finally {
        signal.throwIfAborted();
      }
    },
  };
}

/**
 * Obtains permission to keep the execution's n8n slot. The waiters' share applies first (`Waiter`), and then the rule
 * that no execution takes the last slot (`holdSlot`).
 *
 * @returns a function that releases the slot, or undefined if the execution must be suspended
 */
async function keepSlot(
  root: ChainLink,
  guard: StopGuard,
  shortage: Shortage,
): Promise<(() => void) | undefined> {
  const { context, limit, waiter } = shortage;
  const hasTasks = waiter.tasks.length > 0;
  // Exempt a resumed execution from the share. Postponing its task would repeat an earlier wait, such as an approval.
  const keepsShare =
    hasTasks && behaviourOf(context.getNode()).leavesShareOfSlots && isFollowed(root.id);
  let slot: HeldSlot | undefined;
  try {
    if (waiter.interruption) throw await failWith(context, waiter.interruption);
    if (!(await waiter.add(keepsShare))) throw await postpone(shortage);
    slot = await holdSlot(context, root, limit);
    if (!slot) await refuseLastSlot(shortage);
  } finally {
    if (!slot) waiter.close();
  }
  if (!slot) return undefined;
  const { starved, release } = slot;
  let isWaiting = true;
  void Promise.race([starved, waiter.evicted]).then(async () => {
    if (!isWaiting) return;
    if (hasTasks) guard.postponed(await postpone(shortage));
    else guard.abort(nodeError(context.getNode(), { message: describeStarvation(shortage) }));
  });
  return () => {
    isWaiting = false;
    release();
    waiter.close();
  };
}
