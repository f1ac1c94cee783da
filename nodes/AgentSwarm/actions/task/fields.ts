import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import {
  isBlank,
  type KeyScope,
  MAX_ROUNDS,
  queueIdOfQueue,
  ANY_NAME,
  type NameKind,
  resolveTask,
  type TaskName,
  type TaskQuery,
  ValidationError,
  type WithRedis,
} from '../../../../src';
import { deliveryOf, genuineToken, type tokenIn } from '../../../executions/deliveryFinder';
import { field, type FormValues, shownIf } from '../../../shared/fields';
import { FROM_LIST, queueField } from '../../../shared/queueFields';
import { isVersion2, isVersion3 } from '../../../shared/versions';
import { fromAi } from '../../../shared/toolFields';
import type { ForItem, Run, WithOptions } from '../../operation';
import { reachOption } from '../../reach';

/** Where a task goes: a queue or an exchange. */
export const destinationFields = (description: string, queue: string, exchange: string) => ({
  destination: field.choice('Destination', description, {
    choices: {
      exchange: [
        'Exchange',
        'To the queues whose bindings match, such as those of the agents for an intent',
      ],
      queue: ['Queue', 'Straight to one queue'],
    },
    default: 'queue',
  }),
  queue: queueField('searchQueues', {
    ...FROM_LIST,
    show: { destination: ['queue'] },
    description: queue,
  }),
  exchange: field.text('Exchange', exchange, {
    required: true,
    placeholder: 'e.g. agents',
    show: { destination: ['exchange'] },
  }),
});

/** As the engine has it, which also reports what is wrong with it. */
export function destinationOf(form: FormValues<ReturnType<typeof destinationFields>>): unknown {
  const { destination: kind, queue, exchange } = form;
  return kind === 'exchange' ? { kind, exchange: exchange?.trim() } : { kind, queue };
}

const DEFAULT_INTENT = 'process';

/** Fields that several operations have. */
export const taskField = {
  intent: field.text(
    'Intent',
    'What to do, for workflows that handle several kinds of tasks. Also the routing key of an exchange.',
    { default: DEFAULT_INTENT, placeholder: 'e.g. extract' },
  ),
  ref: field.text(
    'Ref',
    'Optional reference to the work: a row, a file, a URL, or the claim of a stored payload',
    { placeholder: 'e.g. pg:documents/42' },
  ),
  data: field.json(
    'Data',
    'JSON object that travels with the task. The whole item by default. After a Webhook node use {{ $json.body }}: its headers differ each time and may contain secrets.',
    { default: '={{ $json }}' },
  ),
  priority: field.number(
    'Priority',
    'From 0 to 255. From 5 on, a task overtakes those without a priority: on RabbitMQ 4, and on older versions with Prioritize Urgent Tasks in the trigger.',
    { max: 255 },
  ),
  tenant: field.text('Tenant', 'Customer or user the task is for'),
  traceparent: field.text(
    'Traceparent',
    'W3C trace context. By default that of the task this item came from.',
  ),
  delivery: field.text('Delivery', 'Only if this node cannot find its task by itself', {
    placeholder: "e.g. {{ $('Agent Swarm Trigger').item.json.swarm.delivery }}",
  }),
};

/** Intent, ref and data of a task, without those that are empty. */
export function taskOf({
  intent,
  ref,
  data,
}: Readonly<Record<'intent' | 'ref' | 'data', unknown>>) {
  return {
    intent: isBlank(intent) ? DEFAULT_INTENT : intent,
    ref,
    data: unlessEmpty(withoutDelivery(data)),
  };
}

/**
 * An item of Agent Swarm Trigger names its delivery, which differs in each attempt. With it in the data, a task that
 * the next attempt dispatches again would not be a duplicate.
 */
export function withoutDelivery(data: unknown): unknown {
  if (deliveryOf(data) === undefined) return data;
  const { swarm: _delivery, ...others } = data as IDataObject;
  return others;
}

/** Fields of JSON start with `{}`, which means that there is nothing. */
export function unlessEmpty(value: unknown): unknown {
  const isEmpty =
    typeof value === 'object' &&
    value !== null &&
    !Array.isArray(value) &&
    Object.keys(value).length === 0;
  return isEmpty ? undefined : value;
}

const BY_KEY = { task: ['key'] };

/** Which task an operation is about: that of the item's delivery, or any by its key. */
export const targetFields = {
  task: field.choice('Task', 'Which task to use', {
    choices: {
      key: ['By Key', 'Any task, by its queue and its key, task ID or ref'],
      delivery: ['This Delivery', 'The task this item came from'],
    },
    default: 'delivery',
    toolDefault: 'key',
  }),
  queue: queueField('searchConsumedQueues', {
    description: 'Queue of the Agent Swarm Trigger that runs the task',
    show: BY_KEY,
  }),
  key: field.text(
    'Key',
    'The key that Task: Dispatch returned, a task ID, a ref, or the chat ID of a conversation. Before node version 3, a task ID or ref needs the option Key Type.',
    {
      required: true,
      default: '={{ $json.key }}',
      toolDefault: fromAi('key', 'Key of the task, as the dispatch returned it'),
      show: BY_KEY,
    },
  ),
};

export const targetOptions = {
  reach: shownIf({ '/task': ['key'] }, reachOption),
  client: field.text(
    'API Client',
    'For a chat ID that several clients of the HTTP server use: the name of the client. Empty selects the conversation without one.',
    { show: { '/task': ['key'] } },
  ),
  delivery: shownIf({ '/task': ['delivery'] }, taskField.delivery),
  keyType: field.choice('Key Type', 'How Key is interpreted', {
    choices: {
      auto: ['Automatic', 'A key or chat ID. From node version 3 also a task ID, and then a ref.'],
      chat: ['Chat ID', 'The value at Conversation ID Path'],
      ref: ['Ref', 'The ref of a task'],
      task_id: ['Task ID', 'The ID that the sender chose or was given'],
      key: ['Task Key', 'A task, or a message of a conversation'],
    },
    default: 'auto',
    show: { '/task': ['key'] },
  }),
  tenant: field.text(
    'Tenant',
    'For a chat ID that several tenants use: the tenant of the conversation. Empty selects the conversation without one.',
    { show: { '/task': ['key'] } },
  ),
  vhost: field.text('Virtual Host', 'For queues of the same name in several virtual hosts', {
    default: '/',
    show: { '/task': ['key'] },
  }),
};

type TargetField = WithOptions<typeof targetFields, typeof targetOptions>;

export interface TargetTask extends TaskQuery {
  /** What the user entered, if it may be the task ID or ref of any task. */
  readonly entered?: TaskName & { readonly kinds: readonly NameKind[] };
  /** No task has this task ID or ref. `key` must not be used: it may be the key of another task. */
  readonly isUnknown?: boolean;
}

/**
 * @param read how the token of a delivery is read; an operation that only looks at the task may use it in tests as well
 * @returns the task of an item, or `test` for an item of a manual test
 */
export function readTarget(
  { context, values, finder, reach }: Run<TargetField>,
  withRedis: WithRedis,
  read: typeof tokenIn = genuineToken,
): ForItem<TargetTask | 'test'> {
  const queueIds = new Map<string, Promise<string>>();
  const queueIdOf = (queue: string, vhost: string | undefined) => {
    const name = JSON.stringify([queue, vhost]);
    const known = queueIds.get(name) ?? withRedis((redis) => queueIdOfQueue(redis, queue, vhost));
    queueIds.set(name, known);
    return known;
  };
  return async (index) => {
    const { task, queue, key, options } = values(index);
    if (task === 'key') {
      if (queue === undefined) throw isEmpty('Queue');
      if (key === undefined) throw isEmpty('Key');
      const isChange = read !== genuineToken;
      const item = (name: string) => ({ kind: 'task', name, queue }) as const;
      const scope = scopeOf(context, options);
      const kinds = kindsOf(context, options.keyType, scope);
      const named = async () => ({ key, queueId: await queueIdOf(queue, options.vhost) });
      const mayReach = await reach.limits();
      if (mayReach) {
        const isOwn = (name: string) => mayReach(item(name));
        const ids = isOwn(key) ? [] : (kinds ?? []).filter((kind) => kind !== 'key');
        // The error for an unknown queue would name the other queues.
        const entered = ids.length > 0 ? await named().catch(() => undefined) : undefined;
        const own =
          entered && (await withRedis((redis) => resolveTask(redis, entered, ids, isOwn)));
        await reach.check({ ...item(own?.key ?? key), isChange });
        // An agent may reach the messages that it sent, not the chat that happens to be named like one of them.
        return { ...(await named()), key: own?.key ?? key, scope: { match: 'key' } };
      }
      if (!kinds) return { ...(await named()), scope };
      const entered = { ...(await named()), kinds };
      const found = await withRedis((redis) => resolveTask(redis, entered, kinds));
      if (found) return { ...found, entered };
      return { ...(await named()), entered, isUnknown: !kinds.includes('key') };
    }
    const delivery = await finder.find(index, options.delivery).catch(() => {
      throw new ValidationError(
        'Task',
        'is unknown: it is not clear which task this item came from',
        'Choose By Key and enter the queue and the key that Task: Dispatch returned, or add the option Delivery (in Options or the tab Settings).',
      );
    });
    const token = await read(context, delivery, withRedis);
    return token.test ? 'test' : { ...token, scope: { match: 'delivery' } };
  };
}

/** Undefined when Key is only a key or chat ID. Earlier node versions must not mistake an unknown key for the ID of another task. */
function kindsOf(
  context: IExecuteFunctions,
  keyType: string | undefined,
  { match, tenant, client }: KeyScope,
): readonly NameKind[] | undefined {
  if (keyType === 'task_id' || keyType === 'ref') return [keyType];
  return isVersion3(context) && (match ?? tenant ?? client) === undefined ? ANY_NAME : undefined;
}

/** An option that was added and is empty selects the conversation without a tenant or client. */
function scopeOf(
  context: IExecuteFunctions,
  { keyType, tenant, client }: FormValues<typeof targetOptions>,
): KeyScope {
  const added = (context.getNode().parameters.options ?? {}) as IDataObject;
  return {
    match: keyType === 'chat' || keyType === 'key' ? keyType : undefined,
    tenant: 'tenant' in added ? (tenant ?? '') : undefined,
    client: 'client' in added ? (client ?? '') : undefined,
  };
}

function isEmpty(label: string): ValidationError {
  return new ValidationError(label, 'is empty', 'Enter the queue, and the key of the task in it.');
}

export const maxRoundsOption = field.number(
  'Max Rounds',
  'How many tasks in a row may each send the next one. It stops workflows that send tasks to themselves or to each other in a circle.',
  { min: 1, default: MAX_ROUNDS },
);

/**
 * Version 1 of the node has no limit unless a person sets one, because workflows that read one page after the other are
 * circles on purpose.
 */
export const maxRoundsOf = (context: IExecuteFunctions, given: unknown): unknown =>
  given ?? (isVersion2(context) ? MAX_ROUNDS : undefined);

/** Warns of a circle that nothing ends, in the execution and, now and then, in n8n's log. */
export function warnOfLoop(
  context: IExecuteFunctions,
  round: number,
  maxRounds: number | undefined,
): void {
  if (maxRounds !== undefined || round <= MAX_ROUNDS) return;
  const message = `This is round ${round} of tasks that send tasks. Check whether workflows send them in a circle by mistake. The option Max Rounds (in Options or the tab Settings) ends a circle.`;
  context.addExecutionHints?.({ message, location: 'outputPane', type: 'warning' });
  if (round % MAX_ROUNDS !== 1) return;
  const { name, id } = context.getWorkflow();
  context.logger.warn(
    `Agent Swarm: node "${context.getNode().name}" of workflow "${name}" (${id}): ${message}`,
  );
}
