import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  BUDGET_LABELS,
  type ChildRequest,
  dispatchSchema,
  fanOut,
  type FanOutWork,
  getChildren,
  groupSchema,
  queueIdOfQueue,
  splitList,
  withPublisher,
} from '../../../../src/internal';
import { brokerOf } from '../../../shared/credentials';
import { tokenIn } from '../../../executions/deliveryFinder';
import {
  type Field,
  field,
  type Form,
  type FormValues,
  propertiesOf,
  toSettings,
  shownIf,
} from '../../../shared/fields';
import { readDataSchema } from '../../../shared/schemas';
import { failedItem } from '../../itemResults';
import { MINUTE_MS } from '../../../shared/parameters';
import { hintOnce } from '../../../shared/hints';
import { behaviourOf } from '../../../shared/versions';
import { isTool } from '../../../internals/execution';
import { originOfExecution, readTrace } from '../../../executions/origin';
import { groupSourceOf } from '../../../executions/groupSource';
import { rootExecutionOf, swarmLimitOf } from '../../../executions/swarm';
import { dollarsField } from '../../../shared/dollars';
import { fromAi } from '../../../shared/toolFields';
import { requireRedis } from '../../credentials';
import { fileWatcher } from '../../files';
import { type Operation, Run } from '../../operation';
import { Reach } from '../../reach';
import { childrenOfList, listOptions, planReader } from './fanOutList';
import {
  destinationFields,
  destinationOf,
  schemaOptions,
  taskField,
  taskOf,
  unlessEmpty,
  maxRoundsOf,
  maxRoundsOption,
  warnOfLoop,
} from './fields';

const DEFAULTS = groupSchema.parse({});
const FROM_ITEMS = { childrenFrom: ['items'] };

export const REPEATS =
  'Identical items are not deduplicated, and each trigger event runs all tasks again. If an Agent Swarm Trigger in this workflow retries, the tasks already sent are reused.';

const joinQueue = field.text(
  'Join Queue',
  "The queue that receives the join task if no Agent Swarm Trigger started this execution. Otherwise the join task always goes to that trigger's queue.",
  {
    placeholder: 'e.g. research',
    hint: 'Required outside a task. Inside a task, its own queue is used.',
  },
);

export const fanOutOptions = {
  deadlineMinutes: field.number(
    'Deadline (Minutes)',
    'Maximum time before the join task is sent with the results so far, up to 43,200 (30 days)',
    { min: 1, default: DEFAULTS.deadlineMs / MINUTE_MS },
  ),
  maxCostPerSwarm: dollarsField(
    BUDGET_LABELS.perSwarm,
    'Budget for this task or execution and everything that it fans out, at any depth. Metered LLM requests are rejected when too little is left. Without a token maximum in the model, a response can overshoot.',
    5,
  ),
  joinIntent: field.text('Join Intent', 'The intent of the join task', {
    default: DEFAULTS.joinIntent,
  }),
  joinData: field.json('Join Data', 'A JSON object to add to the data of the join task', {
    placeholder: 'e.g. {"report": "quarterly"}',
  }),
  tenant: {
    ...taskField.tenant,
    description:
      'The customer or user that the tasks belong to. Defaults to the tenant of the current task.',
  },
  priority: taskField.priority,
  maxChildren: field.number('Max Tasks', 'If there are more tasks, the node fails and sends none', {
    min: 1,
    max: 100_000,
    default: DEFAULTS.maxChildren,
  }),
  maxDepth: field.number(
    'Max Depth',
    'Maximum nesting depth of tasks that fan out further tasks. Stops runaway recursion.',
    { min: 1, max: 32, default: DEFAULTS.maxDepth },
  ),
  maxRounds: maxRoundsOption,
  groupId: field.text(
    'Group ID',
    'If a webhook or other event repeats with the same ID, its group is reused and only missing tasks are sent. Also required when a sub-workflow fans out several times for one task.',
  ),
  ...schemaOptions('If any task does not match, the node fails and sends none'),
  ...listOptions,
  traceparent: taskField.traceparent,
  delivery: taskField.delivery,
};

export const fanOutForm = {
  ...destinationFields(
    'Where to send the tasks. An unroutable task counts as failed.',
    'The queue of the Agent Swarm Trigger that runs the tasks',
    'An existing exchange that routes each task to one queue',
  ),
  childrenFrom: field.choice('Tasks From', 'Where the tasks come from', {
    choices: {
      items: ['Items', 'Each input item becomes a task'],
      list: ['List', 'Each entry of a JSON list, such as a plan from an LLM, becomes a task'],
    },
    default: 'items',
    toolDefault: 'list',
    hint: 'The worker receives an object as "data", and a string as "data.text"',
  }),
  children: field.json(
    'Task List',
    'A JSON list, or an object or LLM response that contains one. Each entry becomes a task. An object may set intent, ref and task_id, and its other fields become data. A string of up to 2,048 characters becomes the ref.',
    {
      hasOwnReader: true,
      required: true,
      default: '[]',
      toolDefault: fromAi(
        'children',
        'The parts, a list of objects: intent (what to do, one word), ref (what to work on, such as a URL), data (an object with what the agent needs to know)',
        { type: 'json' },
      ),
      show: { childrenFrom: ['list'] },
    },
  ),
  data: shownIf(FROM_ITEMS, taskField.data),
  ref: shownIf(FROM_ITEMS, taskField.ref),
  intent: taskField.intent,
  joinWhen: field.choice(
    'Join When',
    "When to send the join task, which reports the group's outcome. It is also sent at the deadline, or once the condition can no longer be met.",
    {
      choices: {
        all: ['All Tasks Have Finished', 'Done, dead-lettered or canceled'],
        at_least: [
          'Enough Tasks Have Succeeded',
          'The remaining tasks keep running and are marked as late',
        ],
        first_success: ['One Task Has Succeeded', 'Tasks that have not started are canceled'],
      },
      default: DEFAULTS.joinWhen,
    },
  ),
  minSuccesses: field.number('Min Successes', 'How many tasks must succeed', {
    required: true,
    min: 1,
    default: 1,
    show: { joinWhen: ['at_least'] },
  }),
  joinQueue,
  repeatNotice: field.notice(`${REPEATS} To skip repeated webhook events, add a Group ID.`, ''),
  options: field.options(fanOutOptions),
};

/**
 * The form fields that the Fan Out operation and the Run in Parallel node share. Only Fan Out has fields for a join
 * task, the follow-up task that is sent when the group finishes.
 */
type GroupForm = Omit<typeof fanOutForm, 'joinQueue' | 'options'> & {
  readonly options: Field<
    Partial<FormValues<typeof fanOutOptions> & Record<'intent' | 'ref', string>>
  >;
};
type Values = FormValues<GroupForm>;

/** Reads the group-wide settings from the form values of the group's first item. */
function groupOf(item: Values, form: Form, context: IExecuteFunctions) {
  const { joinData, tenant, priority, groupId, cleanData } = item.options;
  const values = { ...item, ...item.options };
  const join = { data: unlessEmpty(joinData), tenant, priority };
  return {
    settings: toSettings(groupSchema, propertiesOf(form), values, (take) => ({
      joinWhen: take('joinWhen'),
      atLeast: item.joinWhen === 'at_least' ? take('minSuccesses') : undefined,
      joinIntent: take('joinIntent'),
      deadlineMs: take('deadlineMinutes', MINUTE_MS),
      maxChildren: take('maxChildren'),
      maxDepth: take('maxDepth'),
    })),
    dispatch: toSettings(dispatchSchema, propertiesOf(form), values, (take) => ({
      dataSchema: take('dataSchema', (schema) => readDataSchema(context, schema, cleanData)),
      maxRounds: take('maxRounds', (given) => maxRoundsOf(context, given)),
    })),
    join: join as NonNullable<FanOutWork['join']>,
    groupId,
  };
}

/**
 * Builds the request for a child task from an item's form values. If the children come from the Task List field, this
 * request supplies the defaults for each list entry.
 */
function childOf(item: Values, traceparent: string | undefined): ChildRequest {
  const { tenant, priority, intent = item.intent, ref = item.ref } = item.options;
  const to = destinationOf(item);
  return { ...taskOf({ ...item, intent, ref }), to, tenant, priority, traceparent } as ChildRequest;
}

/**
 * Input items that are fanned out as one group: all items that belong to the same parent task, or a single item that
 * contains a task list.
 */
export interface Batch {
  readonly items: number[];
  readonly delivery: string | undefined;
  /** The zero-based position of this batch, for a parent task whose input items are split into several batches. */
  readonly nth: number;
  /** The indexes of all input items that belong to this batch's parent task, whether or not they are in this batch. */
  readonly peers: number[];
}

/**
 * Creates one group per parent task, or one per input item when the tasks come from a list. Outputs one item per group.
 */
export const fanOutOperation: Operation = {
  name: 'Fan Out',
  action: 'Fan out tasks',
  description: 'Send a group of tasks, and queue a join task when they have finished',
  toolDescription:
    'Split the work among other agents who work on the parts at the same time. Call this once, with all parts. It returns the ID of their group and not their results: another run gets these when all parts have ended. Do not wait for them, and finish with a short answer.',
  fields: fanOutForm,
  async execute(context) {
    const run = new Run(context, fanOutForm);
    const send = sender(run);
    const results: INodeExecutionData[] = [];
    for (const batch of await batchesOf(run)) {
      if ('json' in batch) {
        results.push(batch);
        continue;
      }
      const { items } = batch;
      try {
        const json = await send(batch);
        if (json) results.push({ json, pairedItem: items.map((item) => ({ item })) });
      } catch (error) {
        results.push(failedItem(context, error, items));
      }
    }
    return results;
  },
};

type GroupRun = Pick<Run<GroupForm>, 'context' | 'parameters' | 'values' | 'finder'>;

const isOfList = ({ parameters }: GroupRun): boolean =>
  parameters.text('childrenFrom', fanOutForm.childrenFrom.displayName)(0) === 'list';

/**
 * Splits the input items into batches, in input order. An item whose parent task cannot be determined yields an error
 * item instead.
 */
export async function batchesOf(run: GroupRun): Promise<(Batch | INodeExecutionData)[]> {
  const { context, parameters, finder } = run;
  const isList = isOfList(run);
  const given = parameters.text('options.delivery', taskField.delivery.displayName);
  const all: (Batch | INodeExecutionData)[] = [];
  const byDelivery = new Map<string | undefined, Batch>();
  for (const index of context.getInputData().keys()) {
    try {
      const delivery = await finder.findIfAny(index, given(index));
      const last = byDelivery.get(delivery);
      const peers = last?.peers ?? [];
      peers.push(index);
      if (last && !isList) {
        last.items.push(index);
        continue;
      }
      const batch = { items: [index], delivery, nth: last ? last.nth + 1 : 0, peers };
      byDelivery.set(delivery, batch);
      all.push(batch);
    } catch (error) {
      all.push(failedItem(context, error, [index]));
    }
  }
  return all;
}

/** Returns a function that reads a batch's group settings, child requests and parent delivery token. */
export function groupReader(run: GroupRun, form: Form) {
  const { context, parameters, values, finder } = run;
  const isList = isOfList(run);
  const traceparent = readTrace(parameters, finder);
  const watchFile = fileWatcher(context, 'Ref');
  const notify = (message: string) => hintOnce(context, message);
  const plan = planReader(run, notify);
  const childrenOf = (items: readonly number[]): ChildRequest[] => {
    const requests = items.map((index) => childOf(values(index), traceparent(index)));
    const [request] = requests;
    if (!isList || !request) return requests;
    const [index = 0] = items;
    const { options } = values(index);
    const allowed = {
      fields: Array.isArray(options.childFields) ? options.childFields : [],
      queues: splitList(options.childQueues ?? ''),
    };
    const withText = behaviourOf(context.getNode()).readsEntriesAsData;
    return childrenOfList(plan(index), request, allowed, { withText, notify });
  };
  return async ({ items, delivery }: Batch) => {
    const [first = 0] = items;
    const withRedis = await requireRedis(context);
    const token = delivery === undefined ? undefined : await tokenIn(context, delivery, withRedis);
    const children = childrenOf(items);
    const reach = new Reach(context);
    const checkRef = await reach.refs();
    for (const { ref } of children) checkRef(ref);
    items.forEach((index, at) => watchFile(index, children[at] ?? {}));
    const task = delivery === undefined ? undefined : (await finder.triggerItems()).get(delivery);
    const work = {
      ...groupOf(values(first), form, context),
      traceparent: traceparent(first),
      count: children.length,
      request: (index: number) => children[index] as ChildRequest,
      withRedis,
      passOn: reach.passOn,
      rootExecution: token?.test === false ? undefined : await rootExecutionOf(context),
      source: await groupSourceOf(context, finder, task?.json),
      swarmLimit: swarmLimitOf(context, first),
      parent: token?.test === false ? token : undefined,
      tenant: typeof task?.json.tenant === 'string' ? task.json.tenant : undefined,
    };
    return { work, children, token, reach };
  };
}

/**
 * Builds a warning about child tasks that could not be published. The node's output only counts them, so the warning
 * quotes the first publishing error. Only the group's first 100 tasks are searched for that error.
 */
async function describeUnsent(
  { withRedis }: Pick<FanOutWork, 'withRedis'>,
  { group_id, failed, children }: Awaited<ReturnType<typeof fanOut>>,
): Promise<string> {
  const first = await withRedis((redis) => getChildren(redis, group_id, 0, 100)).catch(() => []);
  const reason = first.find(({ state }) => state === 'unpublished')?.message;
  return `${failed} of ${children} tasks could not be sent. ${reason ?? 'Group: Get returns the reasons.'}`;
}

/**
 * Returns a function that sends one batch of input items as a group of child tasks. When the group finishes, a
 * follow-up (join) task goes to a queue. The function returns undefined if it skipped an empty task list.
 */
function sender(run: Run<typeof fanOutForm>): (batch: Batch) => Promise<IDataObject | undefined> {
  const { context, values } = run;
  const read = groupReader(run, fanOutForm);
  // Node versions 1 and 2 store Join Queue under Options.
  const legacyJoinQueue = run.parameters.text('options.joinQueue', 'Join Queue');
  // Include the run index, so that a node in a loop creates a new group on each iteration.
  const place = `${context.getNode().id} ${String(context.getWorkflowDataProxy(0).$runIndex ?? 0)}`;
  return async (batch) => {
    const { work, token, reach } = await read(batch);
    // In an AI agent's tool call, an empty task list stays an error, because the LLM needs the error as feedback.
    if (work.count === 0 && behaviourOf(context.getNode()).skipsEmptyPlan && !isTool(context)) {
      hintOnce(
        context,
        'The plan is empty, so no task was sent and no join will arrive.',
        'warning',
      );
      return undefined;
    }
    const item = values(batch.items[0] ?? 0);
    const joinQueue = item.joinQueue ?? legacyJoinQueue(batch.items[0] ?? 0);
    const queueId =
      token || joinQueue === undefined
        ? undefined
        : await work.withRedis((redis) => queueIdOfQueue(redis, joinQueue));
    const group = await withPublisher(await brokerOf(context), (publisher) =>
      fanOut({
        ...work,
        publisher,
        origin: originOfExecution(context),
        place: `${place} ${batch.nth}`,
        queueId,
        dryRun: token?.test,
      }),
    );
    warnOfLoop(context, (work.parent?.round ?? 0) + 1, work.dispatch.maxRounds);
    if (group.failed > 0) hintOnce(context, await describeUnsent(work, group), 'warning');
    // Give this run access to the group. If there is no parent task, do so only for a newly created group, because an
    // existing group with the same Group ID may belong to another sender.
    if (token || !group.known) {
      await reach.add([{ kind: 'group', name: group.group_id }]).catch(() => undefined);
    }
    return { ...group, ...(token?.test && { test: true }) };
  };
}
