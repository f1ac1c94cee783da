import type {
  IDataObject,
  IExecuteFunctions,
  INode,
  INodeExecutionData,
  ISourceData,
  ITaskData,
} from 'n8n-workflow';

import { nodesOfWorkflow } from '../runningExecution/workflowNodes';
import { recordOf } from './nodeRuns';

/** The source of an input item: an item that an upstream node emitted. */
export interface AncestorItem {
  readonly node: INode;
  readonly json: IDataObject;
  /** All items that the node emitted on the same output in the same run. */
  readonly siblings: readonly INodeExecutionData[];
  /** False if the node was disabled or failed, in which case n8n passes its input on. */
  readonly isResult: boolean;
  /** When the node's run started and ended, as Unix time in ms. Undefined for pinned data. */
  readonly ran?: { readonly from: number; readonly to: number } | undefined;
}

type Found = AncestorItem | 'several' | undefined;
type Position = readonly [source: ISourceData | null | undefined, index: number];

/**
 * Returns a function that traces an input item upstream through `pairedItem` to the nearest node that `matches`. n8n's
 * own `$('name').item` requires a node name, and cannot determine which of several nodes is nearest.
 */
export function nearestAncestor(
  context: Pick<IExecuteFunctions, 'getExecuteData'>,
  matches: (node: INode) => boolean,
): (index: number) => Found {
  const nodes = new Map(nodesOfWorkflow(context).map((node) => [node.name, node]));
  if (![...nodes.values()].some(matches)) return () => undefined;
  const { runData, pinData } = recordOf(context)?.resultData ?? {};
  const runOf = (source: Position[0]) =>
    source && runData?.[source.previousNode]?.[source.previousNodeRun ?? 0];
  const itemsOf = (source: Position[0]) =>
    runOf(source)?.data?.main?.[source?.previousNodeOutput ?? 0] ?? [];
  const inputsOf = ({ source }: ITaskData) =>
    source.flatMap((one) => itemsOf(one).map((_item, at): Position => [one, at]));

  // Cache the result for items that have many parents. Otherwise, tracing through an Aggregate node followed by a Split
  // Out node would take quadratic time.
  const merged = new Map<object, Found>();
  const traceAll = (id: object, positions: () => Position[]): Found => {
    if (!merged.has(id)) merged.set(id, positions().map(trace).reduce(combine, undefined));
    return merged.get(id);
  };

  // Iterative rather than recursive, because a polling loop in the workflow can make the chain long enough to overflow
  // the stack.
  function trace([source, index]: Position): Found {
    while (source) {
      const [run, siblings, node] = [
        runOf(source),
        itemsOf(source),
        nodes.get(source.previousNode),
      ];
      const item = siblings[index];
      if (!run || !item || !node) return undefined;
      if (merged.has(item)) return merged.get(item);
      if (matches(node)) {
        const isResult = !node.disabled && !run.error && !source.previousNodeOutput;
        const ran = { from: run.startTime, to: run.startTime + run.executionTime };
        return {
          node,
          json: item.json,
          siblings,
          isResult,
          ran: pinData?.[node.name] ? undefined : ran,
        };
      }
      const parents = [item.pairedItem ?? []]
        .flat()
        .map((pair): Position =>
          typeof pair === 'number'
            ? [run.source[0], pair]
            : [pair.sourceOverwrite ?? run.source[pair.input ?? 0], pair.item],
        );
      const [parent] = parents;
      if (parents.length > 1) return traceAll(item, () => parents);
      // If a Code node returns a single unpaired item, n8n pairs it with the first input item. That is only a guess, so
      // trace all inputs.
      const isGuess =
        node.type === 'n8n-nodes-base.code' && siblings.length === 1 && parent?.[1] === 0;
      if (!parent || isGuess) return traceAll(run, () => inputsOf(run));
      [source, index] = parent;
    }
    return undefined;
  }
  return (index) => trace([context.getExecuteData().source?.main?.[0], index]);
}

function combine(one: Found, other: Found): Found {
  if (!one || !other) return one ?? other;
  return one !== 'several' && other !== 'several' && one.json === other.json ? one : 'several';
}
