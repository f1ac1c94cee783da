import type { IExecuteFunctions } from 'n8n-workflow';

import { awaitGroup, beginInPlaceWait, retryWhileUnavailable } from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import type { ChainLink } from '../internals/callChain';
import { type ConcurrencyLimit, concurrencyLimit } from '../internals/concurrency';
import { nodeError } from '../shared/errors';
import { behaviourOf } from '../shared/versions';
import { findWaitingCaller, type WaitingCaller } from './callers';
import { holdSlot } from './slots';
import type { StopGuard } from './stopGuard';
import type { SentGroup } from './types';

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
 * @throws NodeOperationError if the execution must block, but would leave no concurrency slot for its child tasks
 *   (see `refuseOrWarn`)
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
  const slot = await holdSlot(context, root, limit);
  const starvation = () => describeStarvation(caller, limit as ConcurrencyLimit);
  if (!slot) {
    refuseOrWarn(context, caller, starvation());
    return undefined;
  }
  void slot.starved.then(() =>
    guard.abort(nodeError(context.getNode(), { message: starvation() })),
  );
  return {
    release: slot.release,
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
 * Explains that no concurrency slot is left for the child tasks, and how to fix that. Both parts go in one string,
 * because a calling workflow shows only an error's message, not its description.
 */
function describeStarvation({ name, remedy }: WaitingCaller, limit: ConcurrencyLimit): string {
  const { of, slots, setting } = limit;
  const where = of === 'worker' ? ' on any worker' : '';
  const more = of === 'worker' ? `Add a worker, or raise ${setting}` : `Raise ${setting}`;
  return `n8n's concurrency limit leaves no slot for the tasks${where}. ${name} needs their results, so this execution would keep its own slot while it waits. ${more} (now ${slots}) above the number of executions that wait at the same time${remedy ? `, or ${remedy}` : ''}.`;
}

/**
 * Reports that the execution cannot keep running while it waits for its child tasks. If this only warns, the
 * execution is suspended instead.
 */
function refuseOrWarn(context: IExecuteFunctions, caller: WaitingCaller, problem: string): void {
  const node = context.getNode();
  if (behaviourOf(node).failsWithoutFreeSlot) {
    throw nodeError(node, { message: problem, description: 'No task was sent.' });
  }
  const message = `${caller.name} does not get the results of "${node.name}", because the execution is suspended instead. ${problem}`;
  context.addExecutionHints?.({ message, type: 'warning', location: 'outputPane' });
  context.logger?.warn(`Agent Swarm: ${message}`, {
    workflowId: context.getWorkflow().id,
    executionId: context.getExecutionId(),
  });
}
