import { isDeepStrictEqual } from 'node:util';

import {
  asNumber,
  checkDepth,
  type ChildRequest,
  isBlank,
  isObject,
  isValidIntent,
  isValidRef,
  type JsonObject,
  textIn,
  ValidationError,
  withinStack,
} from '../../../../src/internal';
import { deliveryOf } from '../../../lib/executions/deliveryFinder';
import { withoutSwarm } from '../../../lib/executions/taskRows';
import { field } from '../../../lib/forms/fields';
import type { Read } from '../../../lib/forms/parameters';
import { isTool } from '../../../lib/n8nInternals/runningExecution/execution';
import type { OperationContext } from '../../operation';
import { unlessEmpty, withoutDelivery } from './fields';
import { entriesOf, entriesOfItem, type Notify } from './planEntries';
import { invalidPlan, tryParse } from './planText';

const LABEL = 'Task List';

/**
 * The default expression of the Run in Parallel node's Task List field. It reads the response of a preceding AI Agent
 * or Basic LLM Chain node.
 */
export const LLM_RESPONSE = '={{ $json.output ?? $json.text }}';

const FROM_LIST = { '/childrenFrom': ['list'] };

const childFields = field.choices(
  'Allowed Task Fields',
  'Settings that entries of the task list may override',
  {
    choices: {
      priority: 'Priority',
      tenant: 'Tenant',
    },
    show: FROM_LIST,
  },
);

const childQueues = field.text(
  'Allowed Queues',
  'Comma-separated queues that entries of the task list may choose',
  { placeholder: 'e.g. research, review', show: FROM_LIST },
);

/**
 * Allowlists for the settings that task list entries may override. The list is often LLM output, so the workflow's
 * author must opt in to each setting.
 */
export const listOptions = { childFields, childQueues };

/** The restricted fields (`tenant`, `priority`) that task list entries may set, and the queues that they may choose. */
export interface ListPermissions {
  readonly fields: readonly unknown[];
  readonly queues: readonly unknown[];
}

/**
 * Returns a function that reads the Task List field. By default, the field takes the LLM response from the input item.
 * If the item has no LLM response, the function looks for a single array in the item instead.
 */
export function planReader(
  { context, parameters }: Pick<OperationContext, 'context' | 'parameters'>,
  notify: Notify,
): Read<unknown> {
  // Let n8n evaluate the field if the user has changed it, or if the node runs as an AI agent's tool. In a tool,
  // `$json` means the agent's input, but the code below sees only this node's input.
  if (context.getNode().parameters.children !== LLM_RESPONSE || isTool(context)) {
    return parameters.value('children', LABEL);
  }
  const items = context.getInputData();
  return (index) => {
    const json = (items[index]?.json ?? {}) as JsonObject;
    const isWrapped = deliveryOf(json) !== undefined && isObject(json.data);
    const content = (isWrapped ? json.data : withoutSwarm(json)) as JsonObject;
    return json.output ?? json.text ?? entriesOfItem(content, notify);
  };
}

export interface ListReading {
  /**
   * Whether the node `readsEntriesAsData`:
   * - a string or number entry is also sent as `data.text`
   * - a string entry that encodes a JSON object is treated as that object
   * - blank standard fields, such as `intent: ""`, are ignored even if the entry also has custom fields
   */
  readonly withText?: boolean;
  readonly notify?: Notify;
}

/**
 * Converts a plan (a task list in any format that `entriesOf` accepts) to child task requests.
 *
 * @param form the defaults for fields that an entry does not set
 * @throws ValidationError naming the invalid entry
 */
export function childrenOfList(
  given: unknown,
  form: ChildRequest,
  allowed: ListPermissions,
  { withText = false, notify = () => undefined }: ListReading = {},
): ChildRequest[] {
  const childOf = (written: unknown, at: number): ChildRequest => {
    const entry = checkDepth(LABEL, decoded(written, withText, notify));
    if (isObject(entry)) {
      const filled = withText || !hasOwnFields(entry) ? withoutBlanks(entry) : entry;
      return childOfObject(filled, at, form, allowed, notify);
    }
    const text = asText(entry);
    if (typeof text !== 'string') {
      throw invalidPlan(`has neither an object nor a string as entry ${at}`);
    }
    if (!withText) return { ...form, ref: text };
    if (text.trim() === '') throw invalidPlan(`has an empty string as entry ${at}`);
    return { ...form, ...(isValidRef(text) && { ref: text }), data: { text } };
  };
  return withinStack(LABEL, () => entriesOf(given, notify).map(childOf));
}

const asText = (value: unknown): unknown => (Number.isFinite(value) ? String(value) : value);

/**
 * A validator for each standard field of a task list entry. A field whose value is invalid is treated as custom task
 * data instead.
 */
const TASK_FIELDS = new Map<string, (value: unknown) => boolean>([
  ['intent', isValidIntent],
  ['ref', (value) => isValidRef(asText(value))],
  ['task_id', (value) => typeof asText(value) === 'string' && value !== ''],
  ['data', isObject],
]);

/** Entry fields that take effect only if Allowed Queues or Allowed Task Fields permits them. */
const RESTRICTED = ['queue', 'tenant', 'priority'];

const hasOwnFields = (entry: JsonObject): boolean =>
  Object.keys(entry).some((name) => !TASK_FIELDS.has(name) && !RESTRICTED.includes(name));

/**
 * Removes blank task fields from an entry. LLMs fill in every field of their schema, using an empty string when they
 * have no value.
 */
function withoutBlanks(entry: JsonObject): JsonObject {
  const isRecord = hasOwnFields(entry);
  const isOfTask = (name: string) => TASK_FIELDS.has(name) || !isRecord;
  return Object.fromEntries(
    Object.entries(entry).filter(([name, value]) => !isOfTask(name) || !isBlank(value)),
  );
}

/**
 * Parses a task list entry if it is a JSON object encoded as a string. LLMs sometimes send such strings in tool calls.
 * Without `decodesRecords`, an object with custom fields is left as a string. An entry that remains a string becomes
 * the task's `ref`.
 */
function decoded(entry: unknown, decodesRecords: boolean, notify: Notify): unknown {
  const json = typeof entry === 'string' && /^\s*\{/.test(entry) ? tryParse(entry) : undefined;
  if (!isObject(json) || Object.keys(json).length === 0) return entry;
  if (decodesRecords || !hasOwnFields(json)) return json;
  notify(
    'The plan has JSON objects as strings, and each is sent as a ref. To send their fields as data, parse them first, or use node version 3 or later.',
  );
  return entry;
}

function childOfObject(
  entry: JsonObject,
  at: number,
  form: ChildRequest,
  allowed: ListPermissions,
  notify: Notify,
): ChildRequest {
  const isRecord = hasOwnFields(entry);
  const isOwn = ([name, value]: [string, unknown]): boolean => {
    if (!RESTRICTED.includes(name)) {
      const takes = TASK_FIELDS.get(name);
      return !takes || (value != null && !takes(value));
    }
    const isAllowed = name === 'queue' ? allowed.queues.length > 0 : allowed.fields.includes(name);
    if (value == null || isAllowed) return false;
    if (name === 'priority' && typeof value !== 'number') return true;
    // The entry sets `queue`, `tenant` or `priority` without permission. If the entry also has custom fields, such as
    // `customer`, treat the value as ordinary data. If it has none, the value must be meant as a setting, so
    // `checkPermissions` will reject it.
    if (isRecord) notify(hasNoEffect(name));
    return isRecord;
  };
  const own = Object.fromEntries(Object.entries(entry).filter(isOwn));
  const task = Object.fromEntries(Object.entries(entry).filter(([name]) => !(name in own)));
  const { intent, ref, data, tenant, priority, task_id: taskId } = task;
  const queue = textIn(task.queue) ?? (isBlank(task.queue) ? undefined : task.queue);
  checkPermissions({ queue, tenant, priority }, at, allowed);
  // Do not reorder these fields. They are hashed in this order, and a retry uses the hash to recognise the tasks that
  // it has already sent.
  const filled = Object.entries({
    intent,
    ref: asText(ref),
    data: unlessEmpty(merged(withoutDelivery(own) as JsonObject, data as JsonObject | null, at)),
    tenant: isBlank(tenant) ? undefined : asText(tenant),
    priority: isBlank(priority) ? undefined : asNumber(priority),
    taskId: asText(taskId),
  }).filter(([, value]) => value != null);
  const to = queue == null ? form.to : { kind: 'queue', queue };
  return { ...form, ...Object.fromEntries(filled), to } as ChildRequest;
}

function merged(own: JsonObject, data: JsonObject | null | undefined, at: number): JsonObject {
  if (data == null) return own;
  const conflict = Object.keys(own).find(
    (name) => Object.hasOwn(data, name) && !isDeepStrictEqual(own[name], data[name]),
  );
  if (conflict === undefined) return Object.keys(own).length === 0 ? data : { ...own, ...data };
  throw invalidPlan(
    `is ambiguous: "${conflict}" and "data.${conflict}" differ in entry ${at}`,
    'Rename one of the two fields.',
  );
}

function checkPermissions(
  { queue, tenant, priority }: Readonly<Record<string, unknown>>,
  at: number,
  allowed: ListPermissions,
): void {
  if (queue != null && !allowed.queues.includes(queue)) {
    // Quote each allowed queue name in the error, so that the user can see if a wrong separator turned the whole list
    // into one name.
    const listed = allowed.queues.map((name) => JSON.stringify(name)).join(', ');
    const option = `${childQueues.displayName}${listed && `, whose comma-separated names are ${listed}`}`;
    throw notAllowed(at, `names the queue ${JSON.stringify(queue)}`, option);
  }
  const denied = Object.entries({ tenant, priority }).find(
    ([name, value]) => value != null && !allowed.fields.includes(name),
  );
  if (denied) throw notAllowed(at, `sets ${denied[0]}`, childFields.displayName);
}

function hasNoEffect(name: string): string {
  const option = name === 'queue' ? childQueues : childFields;
  return `"${name}" in the plan is sent as data.${name} and does not set the task's ${name}. To allow that, use the ${option.displayName} option.`;
}

function notAllowed(at: number, does: string, option: string): ValidationError {
  return new ValidationError(
    LABEL,
    `${does} in entry ${at}, which is not allowed`,
    `Move it into the entry's data, or allow it in ${option}.`,
  );
}
