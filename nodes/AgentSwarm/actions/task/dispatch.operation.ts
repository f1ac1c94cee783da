import type { IExecuteFunctions } from 'n8n-workflow';

import { isVersion3 } from '../../../shared/versions';
import {
  dispatch,
  type DispatchRequest,
  type DispatchResult,
  dispatchSchema,
  type DispatchSettings,
  KnownTasks,
  readTime,
  textIn,
  withCounts,
  withPublisher,
} from '../../../../src';
import { brokerOf } from '../../../shared/credentials';
import {
  field,
  type FormValues,
  propertiesOf,
  readFields,
  toSettings,
} from '../../../shared/fields';
import { dataSchemaFields, readDataSchema } from '../../../shared/schemas';
import { type ItemResult, toOutput } from '../../itemResults';
import { HOUR_MS, KIB, type Parameters, toMs } from '../../../shared/parameters';
import { fromAi } from '../../../shared/toolFields';
import { earlierKeys, placeOf, readOrigin, readRound, readTrace } from '../../../executions/origin';
import { redisIfChosen } from '../../credentials';
import { fileWatcher } from '../../files';
import { type Operation, Run } from '../../operation';
import { trimForTool } from '../../tools';
import { timeToLiveField } from '../payload/fields';
import {
  destinationFields,
  destinationOf,
  taskField,
  taskOf,
  maxRoundsOf,
  maxRoundsOption,
  warnOfLoop,
} from './fields';

const DEFAULTS = dispatchSchema.parse({});

/** Options of the whole node: of an expression the first item counts. */
const nodeOptions = {
  ...dataSchemaFields('An item that does not fit fails, and nothing of it is sent'),
  maxQueueLength: field.number(
    'Max Queue Length',
    'When more tasks wait in the queue, the item fails with queue_full and nothing is sent. If Redis is available, tasks that triggers hold back count too. Checked once for each execution.',
    { min: 1, default: 10000 },
  ),
  maxRounds: maxRoundsOption,
  offloadAboveKib: field.number(
    'Offload Data Above (KiB)',
    'Data of larger messages is also stored in Redis, and the output has its claim. Without Redis a message may have 64 KiB.',
    { min: 1, max: 64, default: DEFAULTS.offloadAboveBytes / KIB },
  ),
  ttlHours: timeToLiveField(
    'Payload Time to Live (Hours)',
    'How long offloaded data is kept until its task starts. A delay of the task is added.',
  ),
};

const TIME_WITH_ZONE = 'ISO time with a zone.';

/** The most used ones first. */
const optionFields = {
  taskId: field.text('Task ID', 'Name of the task in lists and logs. A random one by default.'),
  tenant: taskField.tenant,
  delaySeconds: field.number(
    'Delay (Seconds)',
    'How long to wait before the task enters the queue, up to 777,600 (9 days). Not for exchanges.',
    { default: 60 },
  ),
  callbackUrl: field.text(
    'Callback URL',
    'Address that gets a POST with the result or the error when the task has ended. Only addresses in AGENT_SWARM_CALLBACK_URLS, a variable of the n8n with the trigger.',
    { placeholder: 'e.g. https://hooks.example.com/tasks' },
  ),
  priority: taskField.priority,
  notBefore: field.text(
    'Not Before',
    `${TIME_WITH_ZONE} The task enters the queue then, up to 9 days from now. Not for exchanges.`,
    { placeholder: 'e.g. {{ $now.plus(1, "day").startOf("day").toISO() }}' },
  ),
  deadline: field.text(
    'Deadline',
    `${TIME_WITH_ZONE} A task that has not started by then becomes a dead letter.`,
    { placeholder: 'e.g. {{ $now.plus(2, "hours").toISO() }}' },
  ),
  groupId: field.text('Group ID', 'Group the task belongs to, also its correlation ID'),
  headers: field.json(
    'Headers',
    'Headers of the message: text, numbers and booleans. A headers exchange routes by them.',
    { placeholder: 'e.g. {"kind": "invoice", "pages": 3}' },
  ),
  routingKey: field.text('Routing Key', 'Key for an exchange. The intent by default.'),
  estimate: field.json('Estimate', 'Number of LLM calls and tokens that the task will need', {
    default: '{\n  "requests": 1,\n  "input_tokens": 2000,\n  "output_tokens": 500\n}',
  }),
  ...nodeOptions,
  traceparent: taskField.traceparent,
};

const form = {
  ...destinationFields(
    'Where to send the task',
    'The queue of an Agent Swarm Trigger',
    'An existing direct, topic, fanout or headers exchange',
  ),
  intent: {
    ...taskField.intent,
    toolDefault: fromAi('intent', 'What to do, in one word such as summarise'),
  },
  ref: {
    ...taskField.ref,
    toolDefault: fromAi('ref', 'URL, row or file to work on. Empty when data has it.', {
      fallback: '',
    }),
  },
  data: {
    ...taskField.data,
    toolDefault: fromAi('data', 'What the agent needs to know: a small JSON object', {
      fallback: '{}',
    }),
  },
  deduplicateBy: field.choice(
    'Deduplicate By',
    'How a task is recognised that is sent again. It runs only once.',
    {
      choices: {
        content: [
          'Content',
          'A webhook or other event that arrives twice gives its tasks once. Each execution of a schedule or by hand gives new ones. Compared are intent, ref, tenant, group and data.',
        ],
        custom: ['Custom Key', 'A key that you choose, such as the number of an order'],
        task_id: [
          'Task ID',
          'The same ID with other content runs again, after the first. Without a Task ID every dispatch runs.',
        ],
      },
      default: 'content',
    },
  ),
  runEqualItems: field.flag(
    'Run Identical Items',
    'Whether each item is a task, such as two equal rows of a sheet. Otherwise only the first of the items with the same content runs.',
    { default: true, show: { deduplicateBy: ['content'] } },
  ),
  customKey: field.text(
    'Custom Key',
    'Tasks with this key and the same content run once. Other content runs after them.',
    { required: true, show: { deduplicateBy: ['custom'] } },
  ),
  options: field.options(optionFields, { taskId: '' }),
};

const FOR_AGENTS = ['task_id', 'key', 'queue', 'exchange', 'due_at', 'duplicate'];

export const dispatchOperation: Operation = {
  name: 'Dispatch',
  action: 'Dispatch task',
  description: 'Send a task to a queue or an exchange',
  toolDescription:
    'Send a piece of work to other agents, who do it later. Call this once for each piece. It returns the key of a task and not its result: do not wait for the result. The same work sent twice is done once.',
  fields: form,
  execute: (context) => toOutput(context, 'dispatched', () => dispatchItems(context)),
};

async function dispatchItems(context: IExecuteFunctions): Promise<ItemResult[]> {
  const run = new Run(context, form);
  const { parameters, values, finder } = run;
  const settings = readNodeOptions(parameters, context);
  const runEqualItems = parameters.flag('runEqualItems', form.runEqualItems.displayName)(0);
  const traceparent = readTrace(parameters, finder);
  const readRoundOf = readRound(context, finder);
  let highest = 0;
  const broker = await brokerOf(context);
  const withRedis = await redisIfChosen(context);
  const reach = withRedis && run.reach;
  const checkRef = await reach?.refs();
  const watchFile = fileWatcher(context, 'Ref');
  const byContent = new Set<number>();
  const callbackUrls = new Map<number, string | undefined>();
  const results = await withPublisher(broker, (publisher) =>
    dispatch({
      count: context.getInputData().length,
      request(index) {
        const item = values(index);
        const typed = requestOf(item, traceparent(index));
        // Earlier node versions deduplicate by the names as they were typed, so that stored keys stay valid.
        const request = isVersion3(context)
          ? { ...typed, intent: textIn(typed.intent) as string, tenant: textIn(typed.tenant) }
          : typed;
        callbackUrls.set(index, item.options.callbackUrl);
        if (request.deduplicateBy === 'content') byContent.add(index);
        checkRef?.(request.ref);
        watchFile(index, request);
        return request;
      },
      callbackUrl: (index) => callbackUrls.get(index),
      origin: readOrigin(context, finder),
      async round(index) {
        const round = await readRoundOf(index);
        highest = Math.max(highest, round);
        return round;
      },
      place: placeOf(context),
      node: context.getNode().id,
      mergeEqual: !runEqualItems,
      usedKeys: runEqualItems ? earlierKeys(context) : undefined,
      isKnown: withRedis && new KnownTasks(withRedis, broker.vhost).isKnown,
      publisher,
      withRedis,
      passOn: reach?.passOn,
      settings,
    }),
  );
  warnOfLoop(context, highest, settings.maxRounds);
  const tasks = results.flatMap((result, index) => {
    if (!result.ok) return [];
    const { key: name, exchange, routing_key, message_id } = result;
    const queue = exchange === '' ? routing_key : undefined;
    // Others may choose the same key, but no other message has this id.
    const message = byContent.has(index) ? undefined : message_id;
    return [{ kind: 'task', name, queue, message } as const];
  });
  await reach?.add(tasks).catch(() => undefined);
  return results.map((result) => toItemResult(context, result));
}

function readNodeOptions(parameters: Parameters, context: IExecuteFunctions): DispatchSettings {
  const given = readFields(parameters, nodeOptions, 'options.')(0);
  return toSettings(dispatchSchema, propertiesOf(nodeOptions), given, (take) => ({
    dataSchema: take('dataSchema', (schema) => readDataSchema(context, schema, given.cleanData)),
    offloadAboveBytes: take('offloadAboveKib', KIB),
    payload: { ttlMs: take('ttlHours', HOUR_MS) },
    maxQueueLength: take('maxQueueLength'),
    maxRounds: take('maxRounds', (given) => maxRoundsOf(context, given)),
  }));
}

/** The form of an item as the engine has it, which also reports what is wrong with a value. */
function requestOf(
  item: FormValues<typeof form>,
  traceparent: string | undefined,
): DispatchRequest {
  const { delaySeconds, callbackUrl: _sender, ...more } = item.options;
  const request: { [Name in keyof DispatchRequest]: unknown } = {
    ...more,
    ...taskOf(item),
    to: destinationOf(item),
    deduplicateBy: item.deduplicateBy,
    customKey: item.customKey,
    taskId: more.taskId,
    delayMs: toMs(delaySeconds, 1000),
    notBefore: readTime(more.notBefore, 'Not Before'),
    deadline: readTime(more.deadline, 'Deadline'),
    estimate: withCounts(more.estimate),
    traceparent,
  };
  return request as DispatchRequest;
}

function toItemResult(context: IExecuteFunctions, result: DispatchResult): ItemResult {
  if (!result.ok) return result;
  const { ok, exchange, routing_key, ...task } = result;
  const json = {
    ...task,
    ...(exchange === '' ? { queue: routing_key } : { exchange, routing_key }),
  };
  return { ok, output: { json: trimForTool(context, json, FOR_AGENTS) } };
}
