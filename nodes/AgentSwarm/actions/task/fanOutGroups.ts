import type { IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  checkFanOut,
  type ChildRequest,
  dispatchSchema,
  type FanOutWork,
  type FileContent,
  groupSchema,
  mapYielding,
  MINUTE_MS,
  splitList,
  timeSlices,
} from '../../../../src/internal';
import { verifyTokenForChange } from '../../../lib/executions/deliveryFinder';
import { readGroupSource } from '../../../lib/executions/groupSource';
import { readTrace } from '../../../lib/executions/origin';
import { keepSamples } from '../../../lib/executions/samples';
import { findRootExecution, swarmLimitOf } from '../../../lib/executions/swarm';
import {
  type Field,
  type Form,
  type FormValues,
  propertiesOf,
  toSettings,
} from '../../../lib/forms/fields';
import { hintOnce } from '../../../lib/forms/hints';
import { readDataSchema } from '../../../lib/forms/schemas';
import { behaviourOf, defaultOf } from '../../../lib/forms/versions';
import { requireRedis } from '../../credentials';
import { InputFiles, sweepNowAndThen } from '../../files';
import { failedItem } from '../../itemResults';
import type { OperationContext } from '../../operation';
import { Reach } from '../../reach';
import { fanOutForm, type fanOutOptions } from './fanOutForm';
import { childrenOfList, planReader } from './fanOutList';
import { destinationOf, maxRoundsOf, taskField, taskOf, unlessEmpty } from './fields';
import { hasDefaultData, withoutWebhookHeaders } from './webhookHeaders';

/* Turns the input items of Fan Out or Run in Parallel into the groups that the node sends. */

/**
 * The form fields that the Fan Out operation and the Run in Parallel node share. Only Fan Out has fields for a join
 * task, the follow-up task that is sent when the group finishes.
 */
type GroupForm = Omit<typeof fanOutForm, 'joinQueue' | 'options'> & {
  readonly options: Field<
    Partial<FormValues<typeof fanOutOptions> & Record<'intent' | 'ref' | 'atDeadline', string>>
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
      ifHeld: take('ifHeld') ?? defaultOf(context.getNode(), 'ifHeld'),
      ifRedisIsFull: take('ifRedisIsFull') ?? defaultOf(context.getNode(), 'ifRedisIsFull'),
      // A join task does not cancel the children that it has not waited for.
      atDeadline:
        'joinQueue' in form
          ? undefined
          : (take('atDeadline') ?? defaultOf(context.getNode(), 'atDeadline')),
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
interface Batch {
  readonly items: number[];
  readonly delivery: string | undefined;
  /** The zero-based position of this batch, for a parent task whose input items are split into several batches. */
  readonly nth: number;
  /** The indexes of all input items that belong to this batch's parent task, whether or not they are in this batch. */
  readonly peers: number[];
}

type GroupRun = Pick<OperationContext<GroupForm>, 'context' | 'parameters' | 'values' | 'finder'>;

/** A group that has been read from its input items, but not sent yet. */
export type PlannedGroup = Batch & Awaited<ReturnType<ReturnType<typeof groupReader>>>;

/** A group, or the items that the node outputs in its place, such as the error items of a group that failed. */
export type GroupOrItems<Group> = Group | INodeExecutionData[];

interface Planning {
  readonly form: Form;
  /** Whether an empty task list is valid. Its group then has no children, and must not be sent. */
  readonly allowsEmpty: boolean;
  /** The sizes and hashes of files that were read before, so that they are not read again. */
  readonly knownFiles?: Record<string, FileContent> | undefined;
  /** Returns the error items for the input items of an invalid group, or throws to fail the node. */
  readonly failed: (error: unknown, items: readonly number[]) => INodeExecutionData[];
}

/**
 * Reads and validates all groups of a node run, in input order. The caller sends none before this returns, so that an
 * invalid plan that fails the node leaves no tasks of other plans running. A test also keeps the first
 * tasks as samples, whether or not they can be sent.
 *
 * @returns for each group its plan, or its error items
 */
export async function planGroups(
  run: GroupRun,
  { form, allowsEmpty, failed, knownFiles }: Planning,
): Promise<GroupOrItems<PlannedGroup>[]> {
  const { context } = run;
  const read = groupReader(run, { form, knownFiles });
  const batches = await readBatches(run);
  const plan = async (batch: Batch): Promise<PlannedGroup> => {
    const group = { ...batch, ...(await read(batch)) };
    // Skip the check if there is only one group, because `fanOut` validates it before sending anything.
    if (batches.length > 1 && (group.work.count > 0 || !allowsEmpty)) await checkFanOut(group.work);
    return group;
  };
  const groups = await mapGroups(batches, failed, plan);
  const planned = withoutItems(groups);
  await keepSamples(
    context,
    planned.flatMap(({ children }) => children),
    planned[0]?.work,
  );
  return groups;
}

/** Applies `act` to each group in turn. A group for which it throws is replaced by the error items from `failed`. */
export async function mapGroups<From extends { readonly items: readonly number[] }, To>(
  groups: readonly GroupOrItems<From>[],
  failed: Planning['failed'],
  act: (group: From) => Promise<GroupOrItems<To>>,
): Promise<GroupOrItems<To>[]> {
  const mapped: GroupOrItems<To>[] = [];
  const yieldIfDue = timeSlices();
  for (const group of groups) {
    await yieldIfDue();
    if (Array.isArray(group)) mapped.push(group);
    else mapped.push(await act(group).catch((error: unknown) => failed(error, group.items)));
  }
  return mapped;
}

/** Returns only the groups, and drops the entries that are output items. */
export const withoutItems = <Group>(groups: readonly GroupOrItems<Group>[]): Group[] =>
  groups.filter((group): group is Group => !Array.isArray(group));

const isOfList = ({ parameters }: GroupRun): boolean =>
  parameters.text('childrenFrom', fanOutForm.childrenFrom.displayName)(0) === 'list';

/**
 * Splits the input items into batches, in input order. An item whose parent task cannot be determined yields an error
 * item instead.
 */
async function readBatches(run: GroupRun): Promise<GroupOrItems<Batch>[]> {
  const { context, parameters, finder } = run;
  const isList = isOfList(run);
  const given = parameters.text('options.delivery', taskField.delivery.displayName);
  const all: GroupOrItems<Batch>[] = [];
  const byDelivery = new Map<string | undefined, Batch>();
  const yieldIfDue = timeSlices();
  for (const index of context.getInputData().keys()) {
    await yieldIfDue();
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
      all.push([failedItem(context, error, [index])]);
    }
  }
  return all;
}

/** Returns a function that applies the Webhook Headers option to an item's form values. */
function headerFilter(context: IExecuteFunctions): (item: Values) => Values {
  if (!hasDefaultData(context)) return (item) => item;
  const byDefault = defaultOf(context.getNode(), 'webhookHeaders');
  return (item) => {
    const { webhookHeaders: chosen } = item.options;
    const data = withoutWebhookHeaders(item.data);
    if ((chosen ?? byDefault) === 'omit') return { ...item, data };
    if (chosen === undefined && data !== item.data) hintOnce(context, SENDS_HEADERS, 'warning');
    return item;
  };
}

const SENDS_HEADERS =
  "The tasks include the Webhook's request headers, which may contain secrets. To leave them out, set Data to {{ $json.body }}.";

/**
 * Adds the files of their input items to requests. Returns `requests` itself if there are none.
 *
 * @param itemOf returns the index of a request's input item
 */
async function withFiles(
  inputFiles: InputFiles,
  requests: ChildRequest[],
  itemOf: (at: number) => number,
): Promise<ChildRequest[]> {
  const taken = await mapYielding(requests, (request, at) => inputFiles.take(itemOf(at), request));
  if (taken.every(({ files }) => files.length === 0)) return requests;
  for (const [at, { files }] of taken.entries()) {
    if (at === 0 || itemOf(at) !== itemOf(at - 1)) await inputFiles.checkLimits(itemOf(at), files);
  }
  const children: ChildRequest[] = [];
  for (const [at, { json, files }] of taken.entries()) {
    const read = await inputFiles.read(itemOf(at), files);
    children.push({
      ...requests[at],
      ...(read && { data: unlessEmpty(json), files: read }),
    } as ChildRequest);
  }
  return children;
}

/** Returns a function that reads a batch's group settings, child requests and parent delivery token. */
function groupReader(run: GroupRun, { form, knownFiles }: Pick<Planning, 'form' | 'knownFiles'>) {
  const { context, parameters, values, finder } = run;
  const isList = isOfList(run);
  const traceparent = readTrace(parameters, finder);
  const inputFiles = new InputFiles(context, knownFiles);
  const notify = (message: string) => hintOnce(context, message);
  const plan = planReader(run, notify);
  const withoutHeaders = headerFilter(context);
  const childrenOf = async (items: readonly number[]): Promise<ChildRequest[]> => {
    const requests = await mapYielding(items, (index) =>
      childOf(withoutHeaders(values(index)), traceparent(index)),
    );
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
    const token =
      delivery === undefined ? undefined : await verifyTokenForChange(context, delivery, withRedis);
    const requests = await childrenOf(items);
    const reach = new Reach(context);
    const checkRef = await reach.refs();
    for (const { ref } of requests) checkRef(ref);
    const children = await withFiles(inputFiles, requests, (at) => items[isList ? 0 : at] ?? 0);
    if (children !== requests) sweepNowAndThen(context, withRedis);
    const task = delivery === undefined ? undefined : (await finder.triggerItems()).get(delivery);
    const work = {
      ...groupOf(values(first), form, context),
      traceparent: traceparent(first),
      count: children.length,
      areItems: !isList,
      request: (index: number) => children[index] as ChildRequest,
      withRedis,
      passOn: reach.passOn,
      rootExecution: token?.test === false ? undefined : await findRootExecution(context),
      source: await readGroupSource(context, finder, task?.json),
      swarmLimit: swarmLimitOf(context, first),
      parent: token?.test === false ? token : undefined,
      tenant: typeof task?.json.tenant === 'string' ? task.json.tenant : undefined,
    };
    return { work, children, token, reach };
  };
}
