import type { INode, INodeExecutionData, IRunExecutionData, ITaskData } from 'n8n-workflow';

import { type Fields, fieldsIn, firstIn, perObject, stringIn } from '../../../../src/internal';
import { wordingsOf } from '../access/n8nTexts';
import { errorsWith } from './nodeRuns';

/* Tells a node's own errors from data, in the output of a node that fails without failing its execution. */

/**
 * A node whose On Error setting is to continue, an AI Agent, or Execute Sub-workflow. It is stored in the execution
 * record.
 */
export interface LenientNode extends Pick<INode, 'name' | 'type'> {
  readonly onError: NonNullable<INode['onError']>;
}

/** One run of a node. */
export interface NodeRun {
  readonly node: string;
  readonly index: number;
  readonly task: ITaskData;
}

export const itemsOf = ({ task }: NodeRun): INodeExecutionData[] =>
  (task.data?.main ?? []).flatMap((items) => items ?? []);

export const isAgent = (type: string): boolean => type.endsWith('langchain.agent');
export const isCall = (type: string): boolean => type.endsWith('.executeWorkflow');

export const lenientNodes = (nodes: readonly INode[]): LenientNode[] =>
  nodes.flatMap(({ name, type, disabled, continueOnFail, onError }) => {
    onError ??= continueOnFail ? 'continueRegularOutput' : 'stopWorkflow';
    return !disabled && (onError !== 'stopWorkflow' || isAgent(type) || isCall(type))
      ? { name, type, onError }
      : [];
  });

/**
 * n8n takes an item for an error if it has `error` and no other fields than these. The fields from
 * `description` on are those that database nodes and Salesforce add.
 */
const ERROR_FIELDS = [
  ...['error', 'message', 'details'],
  ...['description', 'item', 'httpCode', 'errorCode', 'fields'],
];

export const hasNoData = (json: Fields): boolean =>
  Object.keys(json).every((name) => ERROR_FIELDS.includes(name));

export const isErrorItem = (json: Fields): boolean => Boolean(json.error) && hasNoData(json);

/** Some nodes, such as ClickUp, put a message in `item.error` instead of an exception. n8n then empties the item's JSON. */
const errorFieldOf = ({ json, error }: INodeExecutionData): unknown =>
  json.error ?? stringIn(error);

/**
 * Maps items that look like data to the objects that describe their errors. For an item that a sub-workflow has
 * returned, the key is `returnedKeyOf`. For an item that a node has output instead of an error, the key is the item,
 * because other nodes' items may have the same `json`.
 */
export type ReturnedErrors = ReadonlyMap<object | string, readonly unknown[]>;

/**
 * Identifies a sub-workflow's item in its caller. The calling node copies the item, but keeps its `json`. If the item
 * has an `error`, n8n replaces the `json` too, so the message must serve.
 */
export const returnedKeyOf = (item: INodeExecutionData): object | string =>
  (item.error && messageIn(item)) ?? item.json;

const RETURNED = 'agentSwarmReturnedErrors';

/** Reads the errors from a flow context. This also works in a saved record, because n8n preserves object identity. */
export const returnedErrorsIn = (flow: Readonly<Record<string, unknown>> = {}) =>
  new Map(flow[RETURNED] as ReturnedErrors | undefined);

export function storeReturnedErrors(flow: Record<string, unknown>, errors: ReturnedErrors): void {
  if (errors.size > 0 || flow[RETURNED]) flow[RETURNED] = [...errors];
}

/**
 * Returns the objects that describe the error that `item` stands for, or undefined if it is data.
 *
 * @param run the run that has output the item
 */
export function errorIn(
  item: INodeExecutionData,
  { task }: NodeRun,
  node: LenientNode,
  returned: ReturnedErrors,
): readonly unknown[] | undefined {
  const { json } = item;
  // If the node threw, n8n has passed its input on.
  if (task.error) return [task.error];
  const hidden = returned.get(isCall(node.type) ? returnedKeyOf(item) : item);
  if (hidden) return hidden;
  if (isAgent(node.type) && wordingsOf('agentStopped').includes(json.output as string))
    return [json.output];
  if (node.onError === 'stopWorkflow' || !errorFieldOf(item)) return undefined;
  const isError =
    hasNoData(json) ||
    (node.onError === 'continueErrorOutput' && task.data?.main?.at(-1)?.includes(item));
  return isError ? partsOfError(item) : undefined;
}

/** Returns the objects that describe the error in an item. Some nodes return such an item without `json`. */
export const partsOfError = ({ error, json = {} }: Partial<INodeExecutionData>): unknown[] => [
  error,
  json.error,
  json.details,
  { message: json.message },
];

/** Returns the message of the error in an item, if it has one. */
export const messageIn = (item: INodeExecutionData): string | undefined =>
  (item.error ?? item.json?.error)
    ? firstIn(partsOfError(item), (part) => stringIn(part) ?? stringIn(fieldsIn(part).message))
    : undefined;

/** Adds what the sub-nodes' runs say about an error. An agent's error item has nothing but the message. */
export const withCauses = (error: readonly unknown[], record: IRunExecutionData): unknown[] => [
  ...error,
  ...errorsWith(record, firstIn(error, stringIn)),
];

function textOf(item: INodeExecutionData): unknown {
  const error = errorFieldOf(item);
  return typeof error === 'string' ? error : fieldsIn(error).message;
}

/** Nodes of one kind, such as a request and its fallback, can fail with the same message. */
const kindOf = (type: string): string => (type.includes('langchain.') ? 'ai' : type);

/** Maps the text of each error to the first node that has output it. */
const originsIn = perObject((runs: readonly NodeRun[]) => {
  const items = runs.flatMap((run) =>
    itemsOf(run).map((item) => [textOf(item), run.node] as const),
  );
  return new Map(items.reverse());
});

/**
 * Returns whether an error item only repeats the error of an earlier node, as the output of a node that logs it can.
 *
 * @param error what `errorIn` has returned for the item
 */
export function isPassedOn(
  item: INodeExecutionData,
  error: readonly unknown[],
  node: LenientNode,
  runs: readonly NodeRun[],
  lenient: readonly LenientNode[],
): boolean {
  const text = textOf(item);
  if (text === undefined || !error.includes(errorFieldOf(item))) return false;
  const origin = originsIn(runs).get(text);
  const type = lenient.find(({ name }) => name === origin)?.type ?? '';
  return kindOf(type) !== kindOf(node.type);
}
