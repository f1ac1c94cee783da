import { isObject, type JsonObject, truncate } from '../../../../src/internal';
import { invalidPlan, jsonInText, tryParse } from './planText';

/* Extracts the entries of a plan: a task list produced by an LLM, an output parser or another node. */

/** Tells the user how an ambiguous task list was interpreted. */
export type Notify = (message: string) => void;

/** An object with any of these fields is treated as a single task rather than as a wrapper around a task list. */
const TASK_FIELDS = ['intent', 'ref', 'task_id'];

/** How many levels of nested objects are searched for the task list. */
const MAX_NESTING = 8;

/**
 * Returns the entries of a task list. `plan` can be an array, an object that contains exactly one array, a single task
 * object, or a string that contains any of these as JSON.
 *
 * @throws ValidationError if `plan` has another shape or is ambiguous
 */
export function entriesOf(plan: unknown, notify: Notify): readonly unknown[] {
  if (plan == null || (typeof plan === 'string' && plan.trim() === '')) {
    throw invalidPlan('is empty', 'For a plan without tasks use [].');
  }
  if (typeof plan === 'string') return entriesOf(jsonInText(plan), notify);
  if (Array.isArray(plan)) {
    const response = responseIn(plan);
    return response === undefined ? plan : entriesOf(response, notify);
  }
  if (!isObject(plan)) throw invalidPlan(`is not a list, but ${JSON.stringify(plan)}`);
  return entriesOfObject(plan, notify);
}

/**
 * Returns the response text if `list` is an array of OpenAI Responses API messages. n8n's OpenAI node outputs such
 * arrays. The messages must not be mistaken for tasks: the task list is inside their text.
 */
function responseIn(list: readonly unknown[]): unknown {
  const last = list.at(-1);
  if (!isObject(last) || last.type !== 'message' || last.role !== 'assistant') return undefined;
  const [part] = Array.isArray(last.content) ? last.content : [];
  return isObject(part) ? (part.text ?? part.refusal) : undefined;
}

function entriesOfObject(plan: JsonObject, notify: Notify): readonly unknown[] {
  const values = Object.values(plan);
  if (values.every((value) => value == null)) {
    throw invalidPlan('is an object without values', 'For a plan without tasks use [].');
  }
  const [only] = values;
  if (values.length === 1) {
    if ('error' in plan) throw invalidPlan(`is an error: ${truncate(JSON.stringify(only), 200)}`);
    // In tool calls, LLMs often double-encode the list as a JSON string.
    const isEncoded = typeof only === 'string' && Array.isArray(tryParse(only));
    if ('output' in plan || isEncoded) return entriesOf(only, notify);
  }
  const isTask = TASK_FIELDS.some((name) => plan[name] != null);
  const lists = listsIn(isTask && isObject(plan.data) ? { ...plan, data: null } : plan);
  const [list] = lists;
  if (!list) {
    if (values.length === 1 || !values.every(isObject)) return [plan];
    throw invalidPlan(
      'is ambiguous: it may be one task, or a task for each of its fields',
      'For a single task, wrap the object in [ ].',
    );
  }
  if (lists.length === 1 && (isTask || mayBeDetail(list, plan))) {
    throw invalidPlan(
      `is ambiguous: it may be one task, or a task for each entry of "${nameOf(list)}"`,
      `Select that list in the expression. For a single task, wrap the object in [ ].`,
    );
  }
  return onlyList(lists, notify);
}

/**
 * Finds the task list in an input item that has no LLM response (`output` or `text`), by taking the item's only array.
 * The item itself is never treated as a task, so that unexpected input cannot start work.
 *
 * @throws ValidationError unless the item contains exactly one array
 */
export function entriesOfItem(json: JsonObject, notify: Notify): readonly unknown[] {
  const lists = listsIn(json);
  // LLM provider nodes return their response as an array of parts, which must not be mistaken for a task list.
  const isResponse = ({ path }: List) =>
    ['content', 'choices', 'candidates'].includes(path[0] ?? '');
  if (lists.length > 0 && !lists.some(isResponse)) return onlyList(lists, notify);
  const fields = Object.keys(json).slice(0, 10).join(', ') || 'none';
  throw invalidPlan(
    `finds no plan: the item has neither "output" nor "text" (its fields: ${fields})`,
    'Select the field with the plan, as in {{ $json.plan }}, or set Tasks From to Items.',
  );
}

interface List {
  readonly path: readonly string[];
  readonly entries: readonly unknown[];
  /** Whether any object that encloses the list has other fields too. */
  readonly hasSiblings: boolean;
}

const nameOf = ({ path }: List): string => path.join('.');

function listsIn(object: JsonObject, outer: Omit<List, 'entries'> = ROOT): List[] {
  const fields = Object.entries(object);
  return fields.flatMap(([name, value]) => {
    const at = { path: [...outer.path, name], hasSiblings: outer.hasSiblings || fields.length > 1 };
    if (Array.isArray(value)) return [{ ...at, entries: value }];
    return isObject(value) && at.path.length < MAX_NESTING ? listsIn(value, at) : [];
  });
}

const ROOT = { path: [], hasSiblings: false };

/**
 * Returns whether the list could be a property of a single task rather than a list of tasks. That is the case for a
 * nested array of primitives, as in `{topic, options: {languages: ["de"]}}`.
 */
function mayBeDetail({ path, entries }: List, plan: JsonObject): boolean {
  if (path.length === 1 || entries.some(isObject)) return false;
  return path[0] === 'data' || Object.keys(plan).length > 1;
}

function onlyList(lists: readonly List[], notify: Notify): readonly unknown[] {
  const [list] = lists;
  if (!list || lists.length > 1) {
    const names = lists.slice(0, 5).map((one) => `"${nameOf(one)}"`);
    throw invalidPlan(
      `is ambiguous: it has ${lists.length} lists (${names.join(', ')})`,
      'Select one of them in the expression. For a single task, wrap the object in [ ].',
    );
  }
  if (list.hasSiblings) {
    notify(`The tasks are the entries of "${nameOf(list)}". The plan's other fields are not sent.`);
  }
  return list.entries;
}
