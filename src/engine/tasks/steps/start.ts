import type { Choice, StartingPoint } from '../../../base/failures/startingPoint';
import { isFinishedWrite, isKept, ROOT, type Step } from './step';
import type { StepTree } from './stepTree';

/**
 * Describes a plan for the task's history.
 *
 * @param nodes the steps of the task's own workflow, as they were before any was dropped
 */
export function startOf(
  tree: StepTree,
  nodes: readonly Step[],
  { depth, reason }: Choice,
  execution: string,
): StartingPoint {
  const kept = tree.below(ROOT).filter(isKept);
  const shown = nodes.filter(({ effect }) => effect !== 'always');
  const next = shown.find((step) => !tree.has(step) || !(isKept(step) || step.use === 'redo'));
  const node = (next ?? shown.at(-1))?.node;
  const continues = kept.length > 0 || (depth === 'failed_node' && next?.use === 'retry');
  if (node === undefined || !continues) return { from: 'trigger', reason };
  return {
    from: 'failed_node',
    reason,
    node,
    is_after: next ? undefined : true,
    execution,
    kept_write: kept.findLast(isFinishedWrite)?.node,
    kept_reads: kept.some(({ effect }) => effect === 'read') || undefined,
  };
}
