import { setTimeout } from 'node:timers/promises';

import type { IExecuteFunctions, INode, INodeExecutionData } from 'n8n-workflow';

import { fieldsIn, type Step } from '../../../src/internal';
import { kindOf, mentions } from '../executions/workflowGraph';
import { wrapMethod } from '../n8nInternals/access/wrapMethod';
import { contextOfItem } from '../n8nInternals/runningExecution/itemContext';
import type { Run } from '../n8nInternals/runningExecution/nodeTypes';
import { ItemRequests } from './itemRequests';
import { contentOf, digestOf, itemListsIn, type Swarm } from './results';
import { runStep } from './runStep';
import type { NodeCall, StepCall } from './stepCall';

/*
 * Makes each item of a node a step of its own, so that a failure at one item does not repeat the others.
 *
 * | node | an item is |
 * |---|---|
 * | Execute Sub-workflow, run once for each item | its call |
 * | Send Email, and declarative nodes | a run of the node with only that item |
 * | any other | its requests: see `itemRequests.ts` |
 *
 * A node with its own driver, such as Postgres, stays whole, because splitting it would break its transaction.
 */

/** Matches expressions that would have another value if a declarative node saw only one item. */
const READS_POSITION = /\$(?:itemIndex|position|node\b|items?\(|input\.(?:all|first|last))/;

/** Runs a node that has several input items, or had several when it failed. */
export async function runItems(
  call: NodeCall & Pick<StepCall, 'earlier'>,
  step: Step,
  run: Run,
  isDeclarative: boolean,
): Promise<unknown> {
  const { scope, context, node } = call;
  const unit = itemUnitOf(node, step, isDeclarative);
  const digests = unit ? identifyItems(context.getInputData(), scope.attempt.settings.swarm) : [];
  await refuseOtherItems(call, step, digests);
  if (call.earlier?.inputs === step.inputs) dropReplacedItems(call, step, digests);
  if (unit === 'run') return await runEach(call, step, digests, run, isDeclarative);
  if (unit === 'requests') return await new ItemRequests(scope, context, step, digests).run(run);
  if (unit === 'call') recordCalls(call, step, digests);
  return await run();
}

/** Returns what an item of a node is, by the table above, or undefined if the node stays whole. */
function itemUnitOf(
  node: INode,
  { effect }: Step,
  isDeclarative: boolean,
): 'call' | 'run' | 'requests' | undefined {
  const { mode, operation } = node.parameters;
  if (kindOf(node) === 'executeWorkflow') return mode === 'each' ? 'call' : undefined;
  if (effect !== 'read' && effect !== 'write') return undefined;
  if (!isDeclarative && kindOf(node) !== 'emailSend') return 'requests';
  const isSplit = !isDeclarative || (effect === 'write' && !mentions(READS_POSITION)(node));
  return isSplit && operation !== 'sendAndWait' ? 'run' : undefined;
}

/**
 * Names each item by a digest of its input. Equal items can make different requests, as with `$('Node').item`, so they
 * are numbered. The name includes their count, because a number identifies nothing once an item is added or removed.
 */
function identifyItems(items: readonly INodeExecutionData[], swarm: Swarm): string[] {
  const counts = new Map<string, number>();
  const numbered = items.map((item) => {
    const digest = digestOf(contentOf(item), swarm);
    const occurrence = (counts.get(digest) ?? 0) + 1;
    counts.set(digest, occurrence);
    return { digest, occurrence };
  });
  return numbered.map(({ digest, occurrence }) =>
    counts.get(digest) === 1 ? digest : `${digest}:${occurrence}/${counts.get(digest)}`,
  );
}

/** An item whose input has changed, or whose node now stays whole, is not kept, so its write would be repeated. */
async function refuseOtherItems(
  { scope, context }: NodeCall,
  step: Step,
  digests: readonly string[],
): Promise<void> {
  const { attempt } = scope;
  const present = new Set(digests);
  const isGone = ({ kind, wrote, source }: Step) =>
    kind === 'item' && wrote && !source.split(' ').every((digest) => present.has(digest));
  const gone = attempt.protectsWrites && attempt.journal.steps.childrenOf(step.id).find(isGone);
  if (gone) throw await attempt.refuse(context, gone, 'other_items');
}

/**
 * Drops the failed items whose input a repeated read has changed. The node has as many items as before, so they run
 * again as new items, and the task must not report their failed steps as bypassed.
 */
function dropReplacedItems({ scope }: NodeCall, step: Step, digests: readonly string[]): void {
  const { steps } = scope.attempt.journal;
  const present = new Set(digests);
  for (const item of steps.childrenOf(step.id))
    if (item.kind === 'item' && item.use === 'retry' && !present.has(item.source)) steps.drop(item);
}

function runItem(
  call: NodeCall,
  parent: Step,
  source: string,
  run: () => Promise<unknown>,
): Promise<unknown> {
  const place = {
    parent: parent.id,
    kind: 'item',
    node: parent.node,
    source,
    pass: parent.pass,
  } as const;
  const earlier = call.scope.attempt.journal.steps.find(place);
  return runStep({
    ...call,
    place,
    earlier,
    effect: parent.effect,
    hasParts: parent.effect === 'call',
    run,
  });
}

function recordCalls(call: NodeCall, step: Step, digests: readonly string[]): void {
  let index = 0;
  wrapMethod(call.context, 'executeWorkflow', ([, items], original) => {
    // The node skips the call for an item whose parameters it cannot read.
    const [pair] = [(items as INodeExecutionData[])[0]?.pairedItem].flat();
    index = typeof pair === 'object' ? pair.item : index;
    return runItem(call, step, digests[index++] ?? '', async () => await original());
  });
}

/** Send Email works on one item at a time, and stops at an error. A declarative node starts all its items. */
async function runEach(
  call: NodeCall,
  step: Step,
  digests: readonly string[],
  run: Run,
  isConcurrent: boolean,
): Promise<unknown> {
  const { context, node } = call;
  const [size, intervalMs] = isConcurrent ? batchingOf(context, node) : [1, 0];
  const runs: Promise<INodeExecutionData[]>[] = [];
  for (const [index, digest] of digests.entries()) {
    if (index > 0 && index % size === 0 && intervalMs > 0) await setTimeout(intervalMs);
    const own = contextOfItem(context, index);
    const running = runItem({ ...call, context: own }, step, digest, () =>
      run({ context: own }),
    ).then(
      (output) =>
        (itemListsIn(output)?.[0] ?? []).map((item) =>
          Object.assign(item, { pairedItem: { item: index } }),
        ),
      (error: unknown) => Promise.reject(atItem(error, index)),
    );
    runs.push(running);
    await (isConcurrent ? void running.catch(() => undefined) : running);
  }
  await Promise.allSettled(runs);
  return [(await Promise.all(runs)).flat()];
}

function batchingOf(context: IExecuteFunctions, node: INode): [size: number, intervalMs: number] {
  const options = node.parameters.requestOptions
    ? context.getNodeParameter('requestOptions', 0, {})
    : {};
  const { batchSize, batchInterval } = fieldsIn(fieldsIn(fieldsIn(options).batching).batch);
  return [Math.max(1, Number(batchSize) || 1), Number(batchInterval) || 0];
}

function atItem(error: unknown, itemIndex: number): Error {
  const { context } = fieldsIn(error);
  if (typeof context === 'object') Object.assign(context ?? {}, { itemIndex });
  return error as Error;
}
