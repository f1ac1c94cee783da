import type { IBinaryData, IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  type DeliveryItem,
  fieldsIn,
  type FileInfo,
  handleOf,
  isDeliveryToken,
  isHandle,
  readJoinKey,
  TEST_TOKEN,
} from '../../../src/internal';
import type { ItemShape } from '../forms/itemShape';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';

/*
 * The engine describes a task as a `DeliveryItem`, with the sender's item under `data` and a secret token under `swarm`.
 * Unless the trigger's Output is Task With Data, the workflow gets a row instead: the sender's item itself.
 *
 * The rest of the task then travels beside the row:
 *
 * 1. The trigger emits it under a key of the n8n item, outside `json`. n8n saves that with a new execution.
 * 2. The trigger's `execute` moves it to the flow context, which no expression can read, and which survives a Wait node.
 *    It cannot stay on the item, because the Code node rejects items with unknown keys.
 *
 * `asTasks` puts the two together again, so that all other code sees one shape.
 */

const ON_ITEM = 'agentSwarmTask';
const IN_FLOW = 'agentSwarmTasks';

type Flow = Readonly<Record<string, unknown>> | undefined;
type TaskFields = Omit<DeliveryItem, 'data'>;

/** The fields that the trigger's item has at its top level if Output is Task With Data. */
export const TASK_ITEM_FIELDS: readonly string[] = [
  ...['task_id', 'intent', 'ref', 'tenant', 'deadline'],
  ...['data', 'payload', 'swarm'],
];

/** Converts tasks to the items with which an execution starts. */
export function toNodeItems(
  tasks: readonly DeliveryItem[],
  shape: ItemShape,
): INodeExecutionData[] {
  return tasks.map(({ agent_swarm_files: attached, ...item }) => {
    const binary = attached && { binary: Object.fromEntries(attached.files.map(placeholderOf)) };
    // The original has a getter, which would be lost when n8n copies the item to evaluate an expression.
    const task = { ...item, swarm: { ...item.swarm } };
    if (shape === 'task') return { json: task, ...binary };
    const { data, ...fields } = task;
    const row = data as IDataObject;
    const hasFields = shape === 'item_and_fields' || needsFields(task, attached !== undefined);
    return {
      json: hasFields ? { ...row, swarm: swarmOf(fields, row) } : row,
      ...binary,
      [ON_ITEM]: fields,
    };
  });
}

/**
 * Stands for a file until the trigger's `execute` has copied it into the execution. On an n8n worker with an older
 * release, a node that reads the file fails and quotes this ID.
 *
 * @compat 1.3.0 data
 */
const placeholderOf = ({ field, mimeType, fileName }: FileInfo): [string, IBinaryData] => [
  field,
  { id: 'Agent Swarm 1.4, which this worker lacks:file', data: '', mimeType, fileName },
];

/** Whether the row and its files do not say what to work on. */
export function needsFields(
  { task_id: id, ref, data }: Partial<Record<'task_id' | 'ref' | 'data', unknown>>,
  hasFiles = false,
): boolean {
  const isJoin = typeof id === 'string' && readJoinKey(id) !== undefined;
  return ref != null || (Object.keys(fieldsIn(data)).length === 0 && !hasFiles) || isJoin;
}

/** Returns a row's `swarm` key. A column of that name is kept as `original`. */
function swarmOf({ swarm, ...fields }: TaskFields, row: IDataObject): IDataObject {
  return {
    ...fields,
    ...swarm,
    delivery: handleOf(swarm.delivery),
    ...('swarm' in row && { original: row.swarm }),
  };
}

/** Whether the trigger has replaced a column named `swarm`. */
export const hasMovedColumn = ({ json }: INodeExecutionData): boolean =>
  isOwnSwarm(json.swarm) && 'original' in fieldsIn(json.swarm);

/** Returns the items that the trigger outputs, and moves their task fields to the execution's flow context. */
export function releaseRows(context: object, items: INodeExecutionData[]): INodeExecutionData[] {
  if (!items.some((item) => ON_ITEM in item)) return items;
  Object.assign(flowOf(context) ?? {}, { [IN_FLOW]: items.map((item) => item[ON_ITEM]) });
  return items.map(({ [ON_ITEM]: _fields, ...item }) => item);
}

/** Falls back to n8n's public method, which a sub-node may lack, because no task can be found without the flow context. */
export const flowOf = (context: Partial<Pick<IExecuteFunctions, 'getContext'>>): Flow =>
  flowContextOf(context) ?? context.getContext?.('flow');

/**
 * Returns the trigger's input or output items, each with a `DeliveryItem` as its JSON. Other items stay as they are.
 *
 * @param flow the flow context of the execution that started with `items`
 */
export function asTasks(items: readonly INodeExecutionData[], flow?: Flow): INodeExecutionData[] {
  const kept = flow?.[IN_FLOW] as readonly IDataObject[] | undefined;
  return items.map((item, at) => {
    const fields = (item[ON_ITEM] as IDataObject | undefined) ?? kept?.[at];
    return fields ? { json: { ...fields, data: withoutSwarm(item.json) as IDataObject } } : item;
  });
}

/** Makes up the task of a row that a test has taken from pinned data or from an earlier test. */
export function asTestTask({ json }: INodeExecutionData): INodeExecutionData {
  const shown = isOwnSwarm(json.swarm) ? (json.swarm as IDataObject) : {};
  const { task_id = 'test', intent = 'process', ref = null, tenant = null } = shown;
  const swarm = { message: {}, ...shown, delivery: TEST_TOKEN };
  return { json: { task_id, intent, ref, tenant, data: withoutSwarm(json) as IDataObject, swarm } };
}

/** Returns an item's `swarm.delivery`, unverified: a token or a handle. Ignores a user's column of the same name. */
export function markOf(json: unknown): string | undefined {
  const { delivery } = fieldsIn(fieldsIn(json).swarm);
  return isDeliveryToken(delivery) || isHandle(delivery) ? delivery : undefined;
}

const isOwnSwarm = (swarm: unknown): boolean => markOf({ swarm }) !== undefined;

/** Removes the `swarm` key that the trigger has added to an item, and restores the column that it replaced. */
export function withoutSwarm(json: unknown): unknown {
  if (markOf(json) === undefined) return json;
  const { swarm, ...others } = fieldsIn(json);
  const { original } = fieldsIn(swarm);
  return original === undefined ? others : { ...fieldsIn(json), swarm: original };
}

/** Like `withoutSwarm`, at any depth of a JSON text. */
export function withoutAnySwarm(json: string): string {
  const restore = (name: string, value: unknown) =>
    name === 'swarm' && isOwnSwarm(value) ? fieldsIn(value).original : value;
  return json.includes('"swarm":') ? JSON.stringify(JSON.parse(json), restore) : json;
}
