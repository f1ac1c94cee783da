import type { INode } from 'n8n-workflow';

import type { WorkerMistake } from '../../../src/internal';
import { certainErrorOf, describeUnreached } from '../executions/futileErrors';
import { kindOf, nodesAfter, runsWith, targetsOf } from '../executions/workflowGraph';
import { readItemShape } from '../forms/itemShape';
import { readsOf } from './expressions';
import { HAZARDS, limitsOf } from './hazards';
import { findUnusedLimits } from './unusedLimits';
import { SeenFields } from './seenFields';
import { type FindEarlier, findMismatches, triggerShape } from './shapes';
import { partsOf, type Worker, type WorkerPart } from './worker';

/*
 * The one check of a worker. It runs when the workflow is published, in the test of its trigger, and in the test of a
 * node that sends to its queue. It reads only the workflow and the names of the tasks' fields, and runs no node.
 *
 * A mistake is certain if every task must meet it. Only such a mistake stops a sender's test.
 */

/** What is known about the worker's tasks. */
export interface KnownTasks {
  /** The fields of the trigger's items. */
  readonly seen: SeenFields;
  readonly findEarlier?: FindEarlier | undefined;
}

/** Returns a worker's mistakes, the certain ones first. */
export function checkWorker(
  worker: Worker,
  { seen, findEarlier }: KnownTasks = { seen: new SeenFields() },
): WorkerMistake[] {
  const itemShape = readItemShape(worker.trigger);
  const shape = triggerShape(itemShape, seen, findEarlier);
  const lacks = (field: string) => itemShape === 'task' || (seen.isComplete && !seen.has(field));
  const limits = limitsOf(worker.trigger);
  const inParts = partsOf(worker).flatMap((part) => {
    const failing = new Map(part.nodes.map((node) => [node, findFailure(part, node, lacks)]));
    const nodes = part.nodes.filter((node) => !failing.get(node));
    const warnings = part.nodes.flatMap((node) =>
      HAZARDS.flatMap((hazard) => {
        const [problem, remedy = ''] = hazard(node, limits, part.workflow) ?? [];
        return problem
          ? { problem: `${part.label(node)} ${problem}`, remedy, isCertain: false }
          : [];
      }),
    );
    return [
      ...[...failing.values()].flatMap((mistake) => mistake ?? []),
      ...part.nodes.flatMap((node) => findBrokenReferences(part, node)),
      ...findMismatches(shape, { ...part, nodes }),
      ...warnings,
    ];
  });
  const all = [
    ...findUnconnected(worker),
    ...findLeftLoop(worker),
    ...inParts,
    ...findUnusedLimits(worker),
  ];
  return all.toSorted((one, other) => Number(other.isCertain) - Number(one.isCertain));
}

/** Whether the task fails if the node does. */
const endsTask = (part: WorkerPart, node: INode): boolean =>
  part.certain.has(node) && !node.continueOnFail && !node.onError?.startsWith('continue');

function findFailure(
  part: WorkerPart,
  node: INode,
  lacks: (field: string) => boolean,
): WorkerMistake | undefined {
  const { workflow, receivers } = part;
  const follows = (...kinds: string[]) => {
    const starts = workflow.nodes.filter((one) => kinds.includes(kindOf(one)));
    const after = nodesAfter(
      workflow,
      starts.map(({ name }) => name),
    );
    return runsWith(workflow, after, node.name);
  };
  const remedy = certainErrorOf(node, {
    lacks: (field) => receivers.has(node) && lacks(field),
    follows,
  });
  if (remedy === undefined) return undefined;
  const problem = `${part.label(node)} fails, and a retry cannot help.`;
  return { problem, remedy, isCertain: endsTask(part, node) };
}

/** Finds the references to nodes that do not run in a task, such as those before Run in Parallel. */
function findBrokenReferences(part: WorkerPart, node: INode): WorkerMistake[] {
  const { workflow, reached } = part;
  // Skip expressions that test `isExecuted`: a workflow with two triggers uses that to guard its references.
  const broken = readsOf(node).filter(
    ({ source, text }) =>
      source !== undefined && !runsWith(workflow, reached, source) && !text.includes('isExecuted'),
  );
  return [...new Set(broken.map(({ source = '' }) => source))].map((name) => {
    const exists = workflow.nodes.some((other) => other.name === name);
    const isAlwaysRead = broken.some(({ source, isGuarded }) => source === name && !isGuarded);
    return {
      problem: `${part.label(node)} reads "${name}", which ${exists ? 'does not run in a task' : 'does not exist'}.`,
      remedy: exists ? describeUnreached(name, part.start) : 'Correct the name of the node.',
      isCertain: isAlwaysRead && part.certain.has(node),
    };
  });
}

/** A trigger alone returns each item unchanged, which would be written back in place of a result. */
function findUnconnected({ workflow, trigger }: Worker): WorkerMistake[] {
  if (targetsOf(workflow, trigger.name, true).length > 0) return [];
  const hasInput = new Set(workflow.nodes.flatMap(({ name }) => targetsOf(workflow, name, true)));
  const loose = workflow.nodes.find(
    (node) =>
      !node.disabled &&
      !hasInput.has(node.name) &&
      targetsOf(workflow, node.name, false).length === 0 &&
      !/trigger|webhook|stickyNote|cron|interval|imap|\.start$/i.test(node.type),
  );
  if (!loose) return [];
  const problem = `Nothing is connected to "${trigger.name}", and "${loose.name}" has no input.`;
  return [
    { problem, remedy: 'Connect the trigger to the first node of the worker.', isCertain: true },
  ];
}

/** A loop that was not deleted runs its body again for the output of each task. */
function findLeftLoop({ workflow, trigger }: Worker): WorkerMistake[] {
  return workflow.nodes.flatMap((loop) => {
    if (kindOf(loop) !== 'splitInBatches' || loop.disabled) return [];
    const before = nodesAfter(workflow, [trigger.name], [loop.name]);
    const body = targetsOf(workflow, loop.name, true);
    const repeated = body.find((name) => targetsOf(workflow, trigger.name, true).includes(name));
    if (!repeated || !before.has(loop.name)) return [];
    return {
      problem: `"${loop.name}" runs "${repeated}" a second time in each task.`,
      remedy: `Delete "${loop.name}": the trigger runs its body once for each item.`,
      isCertain: true,
    };
  });
}
