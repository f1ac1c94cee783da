import { getOrInsert } from '../../../base/core/maps';
import { shorten } from '../../../base/core/text';
import type { EarlierAttempt, ReplayStart, RetryFrom } from '../../../base/failures/startingPoint';
import { endOfLastWrite, hasStopped } from './plan';
import { isFinishedWrite, isWrite, ROOT, type Step } from './step';
import type { StepTree } from './stepTree';

/* What the dashboard and Replay may know of a journal, which they cannot decrypt: names and counts, but no data. */

export interface StepSummary {
  /** The Retry From under which the steps ran. */
  readonly rule: RetryFrom;
  /** Whether Stop and Error has ended the attempt. */
  readonly hasStopped: boolean;
  /** Whether the next attempt, if it comes at once, is sure to make no write a second time. */
  readonly repeatsNoWrite?: boolean;
  /** The nodes that have finished steps, in the order of their first. */
  readonly nodes: readonly FinishedNode[];
  /** How many more nodes there are. */
  readonly omitted: number;
}

export interface FinishedNode {
  readonly node: string;
  readonly workflow?: string | undefined;
  readonly isWrite: boolean;
  /** The number of its finished runs. */
  runs: number;
  /** How many of them ended no later than the last finished write. */
  fixed: number;
  /** The number of finished items in a run that has not finished. */
  items: number;
}

const MAX_NODES = 30;
const MAX_NAME = 80;

export function summarize(tree: StepTree, rule: RetryFrom): StepSummary {
  const steps = tree.below(ROOT);
  const fixedUntil = endOfLastWrite(tree, steps);
  const nodes = new Map<string, FinishedNode>();
  for (const step of steps) {
    const { node, workflow, kind, state, effect, isTurn, end = Infinity } = step;
    const isCounted = kind === 'item' ? tree.get(step.parent)?.state !== 'done' : !isTurn;
    if (state !== 'done' || effect === 'always' || !isCounted) continue;
    const counts = getOrInsert(nodes, JSON.stringify([workflow, node]), () => ({
      node: shorten(node, MAX_NAME),
      workflow: workflow && shorten(workflow, MAX_NAME),
      isWrite: isFinishedWrite(step),
      runs: 0,
      fixed: 0,
      items: 0,
    }));
    counts[kind === 'item' ? 'items' : 'runs'] += 1;
    if (kind !== 'item' && end <= fixedUntil) counts.fixed += 1;
  }
  const all = [...nodes.values()];
  const shown = new Set(
    all.toSorted((one, other) => Number(other.isWrite) - Number(one.isWrite)).slice(0, MAX_NODES),
  );
  return {
    rule,
    hasStopped: hasStopped(tree),
    repeatsNoWrite: repeatsNoWrite(steps, rule),
    nodes: all.filter((node) => shown.has(node)),
    omitted: all.length - shown.size,
  };
}

/** Only Last Write keeps every finished write. A write that has not finished may still be committing. */
const repeatsNoWrite = (steps: readonly Step[], rule: RetryFrom): boolean =>
  steps.every(({ effect, state, failure }) => {
    if (!isWrite(effect)) return true;
    return state === 'done' ? rule === 'last_write' : failure?.wasRefused === true;
  });

/** Returns the attempt with a fencing token, if the history has it, and the attempts after it. */
export const attemptsSince = (
  attempts: readonly EarlierAttempt[],
  fence: number,
): EarlierAttempt[] =>
  // A fencing token is the time of the lease in microseconds.
  attempts.filter(({ leasedAt = 0 }) => leasedAt >= Math.floor(fence / 1000));

/**
 * A workflow that has ended its task itself may have undone its writes, so a replay must then repeat them.
 *
 * @param attempts the attempt that has written the journal, and those after it
 */
export function defaultReplayStart(
  summary: StepSummary | undefined,
  attempts: readonly EarlierAttempt[],
): ReplayStart {
  if (summary?.rule !== 'last_write' || summary.hasStopped) return 'start_over';
  return attempts.some(({ asked }) => asked) ? 'start_over' : 'continue';
}
