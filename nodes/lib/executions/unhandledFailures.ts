import type { IExecuteFunctions, INodeExecutionData, NodeOperationError } from 'n8n-workflow';

import { formatNames, shorten, titleOf, UNHANDLED_FAILURES } from '../../../src/internal';
import { fatalErrorOf } from './failExecution';
import { nodeError } from '../forms/errors';
import { hintOnce } from '../forms/hints';
import { failAtEnd, takeReminder } from '../n8nInternals/runningExecution/lateFailure';

/* Fails the execution, after its last node, if items have left through a Failed output that is not connected. */

/** The items that one run of a node sent to its unconnected Failed output. */
export interface Unhandled {
  readonly node: string;
  readonly count: number;
  /** The first few items. */
  readonly first: readonly Failure[];
}

interface Failure {
  /** The task's ID, or the input item if the node itself failed. */
  readonly id: string;
  readonly title: string | undefined;
  readonly message: string;
}

const MAX_NAMED = 10;
const MAX_TITLE = 30;

/** Returns the unhandled failures of this execution, by node run. n8n saves them with a suspended execution. */
function unhandledIn(context: IExecuteFunctions): Record<string, Unhandled> {
  return ((context.getContext('flow') as Holder).agentSwarmUnhandled ??= {});
}

interface Holder {
  agentSwarmUnhandled?: Record<string, Unhandled>;
}

/** @param run the index of the node's run */
export const unhandledOf = (flow: Holder, node: string, run: number): Unhandled | undefined =>
  flow.agentSwarmUnhandled?.[`${run} ${node}`];

/**
 * @param failed the items of this node run that leave through the unconnected Failed output
 * @param isPrivate whether the error must not quote the tasks' data, because it is stored in a parent task's dead letter
 */
export function failIfUnhandled(
  context: IExecuteFunctions,
  failed: readonly INodeExecutionData[],
  isPrivate: boolean,
): void {
  // An interrupted execution fails anyway, and the attempt that continues it must not inherit this failure.
  if (failed.length === 0 || fatalErrorOf(context)) return;
  const { name: node } = context.getNode();
  const first = failed.slice(0, MAX_NAMED).map((item) => failureOf(item, isPrivate));
  addUnhandled(context, { node, count: failed.length, first });
}

/** Adds the failures of the running node. */
export function addUnhandled(context: IExecuteFunctions, unhandled: Unhandled): void {
  const run = String(context.getWorkflowDataProxy(0).$runIndex);
  unhandledIn(context)[`${run} ${context.getNode().name}`] = unhandled;
  hintOnce(
    context,
    'Nothing is connected to Failed, so its items fail the workflow after the last node.',
    'warning',
  );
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

function failureOf({ json, pairedItem }: INodeExecutionData, isPrivate: boolean): Failure {
  const [source] = [pairedItem].flat() as { item: number }[];
  const title = isPrivate ? undefined : titleOf(json.data);
  return {
    id: (json.task_id as string | undefined) ?? `item ${source?.item}`,
    title: title && JSON.stringify(shorten(title, MAX_TITLE)),
    message: json.message as string,
  };
}

function errorOf(context: IExecuteFunctions): NodeOperationError {
  const all = Object.values(unhandledIn(context));
  const count = all.reduce((sum, one) => sum + one.count, 0);
  const nodes = formatNames([...new Set(all.map(({ node }) => node))]);
  const named = all.flatMap(({ first }) => first).slice(0, MAX_NAMED);
  const list = (names: string[]) =>
    names.join(', ') + (count > named.length ? ` and ${count - named.length} more` : '');
  const names = list(named.map(({ id, title }) => title ?? id));
  const message = `${count} ${count === 1 ? 'task' : 'tasks'} ${UNHANDLED_FAILURES} ${nodes}: ${names}`;
  const ids = named.some(({ title }) => title)
    ? ` Task IDs: ${list(named.map(({ id }) => id))}.`
    : '';
  return nodeError(context.getNode(), {
    // n8n reports a calling workflow as canceled instead of failed if the message contains that word.
    message: message.replaceAll('canceled', 'cancelled'),
    description: `The other nodes have run. A new run, or a replay from the start, sends all tasks again. To continue without this error, connect a node to Failed.${ids} The first failure: ${named[0]?.message}`,
  });
}
