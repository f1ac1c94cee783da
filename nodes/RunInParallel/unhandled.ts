import type { IExecuteFunctions, INodeExecutionData, NodeOperationError } from 'n8n-workflow';

import { UNHANDLED_FAILURES } from '../../src/internal';
import { failAtEnd, takeReminder } from '../internals/lateFailure';
import { nodeError } from '../shared/errors';
import { hintOnce } from '../shared/hints';

/* Fails the execution, after its last node, if items have left through a Failed output that is not connected. */

/** The items that one run of a node sent to its unconnected Failed output. */
interface Unhandled {
  readonly node: string;
  readonly count: number;
  /** The first few task IDs. */
  readonly names: readonly string[];
  readonly firstMessage: string;
}

const MAX_NAMES = 10;

/** Returns the unhandled failures of this execution, by node run. n8n saves them with a suspended execution. */
function unhandledIn(context: IExecuteFunctions): Record<string, Unhandled> {
  const flow: { agentSwarmUnhandled?: Record<string, Unhandled> } = context.getContext('flow');
  return (flow.agentSwarmUnhandled ??= {});
}

/** @param failed the items of this node run that leave through the unconnected Failed output */
export function failIfUnhandled(
  context: IExecuteFunctions,
  failed: readonly INodeExecutionData[],
): void {
  const [first] = failed;
  if (!first) return;
  const { name: node } = context.getNode();
  const unhandled = {
    node,
    count: failed.length,
    names: failed.slice(0, MAX_NAMES).map(nameOf),
    firstMessage: first.json.message as string,
  };
  unhandledIn(context)[`${String(context.getWorkflowDataProxy(0).$runIndex)} ${node}`] = unhandled;
  hintOnce(context, describe([unhandled]), 'warning');
  failAtEnd(context, () => errorOf(context));
}

/**
 * Keeps the failure pending in an execution that was suspended or retried after `failIfUnhandled`.
 *
 * @returns true if that was the only purpose of this node run, which must then output no items
 */
export function renewsFailure(context: IExecuteFunctions): boolean {
  if (!takeReminder(context)) return false;
  failAtEnd(context, () => errorOf(context));
  return true;
}

/** Names a failed task. If the node itself failed, there is no task, and the input item is named instead. */
function nameOf({ json, pairedItem }: INodeExecutionData): string {
  const [source] = [pairedItem].flat() as { item: number }[];
  return (json.task_id as string | undefined) ?? `item ${source?.item}`;
}

function errorOf(context: IExecuteFunctions): NodeOperationError {
  const all = Object.values(unhandledIn(context));
  return nodeError(context.getNode(), {
    message: describe(all),
    description: `The other nodes have run. To continue without this error, connect a node to Failed. The first failure: ${all[0]?.firstMessage}`,
  });
}

function describe(all: readonly Unhandled[]): string {
  const count = all.reduce((sum, one) => sum + one.count, 0);
  const nodes = [...new Set(all.map(({ node }) => `"${node}"`))].join(' or ');
  const names = all.flatMap((one) => one.names).slice(0, MAX_NAMES);
  const more = count > names.length ? ` and ${count - names.length} more` : '';
  return `${count} ${count === 1 ? 'task' : 'tasks'} ${UNHANDLED_FAILURES} ${nodes}: ${names.join(', ')}${more}`;
}
