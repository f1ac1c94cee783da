import { findMessage } from '../conversations/lookup';
import { readJoinKey } from '../domain/groups';
import type { LiveToken } from '../domain/task';
import { DAY_MS } from '../core/time';
import type { RedisClient } from '../redis/client';
import { readTask } from '../redis/taskRecord';
import { registeredQueues } from '../queues/queues';

/** A task by its key, a group by its id, or a stored payload by its claim. */
export interface CreatedItem {
  readonly kind: 'task' | 'group' | 'claim';
  readonly name: string;
  /**
   * Queue of a task: another may have a task with the same key. A task that an exchange routed has none, and may be in
   * any queue.
   */
  readonly queue?: string | undefined;
  /** Id of the message of a task whose key somebody chose: others may send tasks with the same key. */
  readonly message?: string | undefined;
  /** In a question: id of a dead letter of the task. */
  readonly deadLetter?: string | undefined;
  /** In a question: whether the task is to be changed, and not only looked at. */
  readonly isChange?: boolean;
}

/**
 * How long items are remembered after the last one was created, ms. An agent may wait for a while for what it started.
 */
const TTL_MS = 7 * DAY_MS;
/** Items of one creator. Further ones are not remembered. */
const MAX = 10_000;

const CHILD_KEY = /^child-(.+)-[0-9a-f]+-\d+$/s;

const toText = ({ kind, name }: CreatedItem): string => `${kind} ${name}`;

/** Beside a task: its queue, empty for any, and its message if the key was chosen. Version 1.0 knows only the task. */
const IN_QUEUE = 'in queue ';
type Location = readonly [name: string, queue: string, message: string];
const locationOf = (name: string, queue = '', message = ''): string =>
  `${IN_QUEUE}${JSON.stringify([name, queue, message])}`;
const textsOf = (item: CreatedItem): string[] =>
  item.kind === 'task'
    ? [toText(item), locationOf(item.name, item.queue, item.message)]
    : [toText(item)];

/** The creator name of a task. It has the fingerprint, because anyone may send another task with this key later. */
export const creatorOf = ({ queueId, key, fingerprint }: LiveToken): string =>
  `task ${queueId} ${key} ${fingerprint}`;

/**
 * Remembers what the tools of an AI agent created, so that its later tool calls may use it.
 *
 * @param creator names the agent's task or execution
 */
export async function rememberCreated(
  redis: RedisClient,
  creator: string,
  items: readonly CreatedItem[],
): Promise<void> {
  if (items.length === 0) return;
  const key = redis.keys.created(creator);
  await redis.ask(async (client) => {
    if ((await client.scard(key)) > MAX) return;
    await client.sadd(key, ...items.slice(0, MAX).flatMap(textsOf));
    await client.pexpire(key, TTL_MS);
  });
}

/**
 * @param ownKey key of the task, when the creator is a task
 * @returns whether an item was created by this creator
 */
export async function createdBy(
  redis: RedisClient,
  creator: string,
  ownKey = '',
): Promise<(item: CreatedItem) => boolean> {
  const names = new Set(await redis.ask((client) => client.smembers(redis.keys.created(creator))));
  const locations = [...names]
    .filter((name) => name.startsWith(IN_QUEUE))
    .map((name) => JSON.parse(name.slice(IN_QUEUE.length)) as Location);
  const placed = new Set(locations.map(([name]) => name));
  const isChosen = await chosenTasks(redis, locations);
  const isOwnTask = (item: CreatedItem) =>
    // Version 1.0 did not note the queue.
    !placed.has(item.name) ||
    names.has(locationOf(item.name, item.queue)) ||
    names.has(locationOf(item.name)) ||
    isChosen(item);
  const joined = await joinedBy(redis, ownKey);
  // The task that joins a group may also use the group and its children.
  const hasGroup = (name: string) => name === joined || names.has(toText({ kind: 'group', name }));
  return (item) => {
    if (names.has(toText(item))) return item.kind !== 'task' || isOwnTask(item);
    if (item.kind === 'group') return hasGroup(item.name);
    const group = item.kind === 'task' ? CHILD_KEY.exec(item.name)?.[1] : undefined;
    return group !== undefined && hasGroup(group);
  };
}

const MESSAGE_FIELDS = [
  'fingerprint',
  'deadLetterId',
  'messageId',
  'messageIds',
  'historyBeforeReplay',
  'pastMessages',
] as const;

/**
 * Others may send tasks with a key that somebody chose. Which of them the key names now is told by the messages of the
 * task. Before it has begun nothing tells it, so it may only be looked at.
 */
async function chosenTasks(
  redis: RedisClient,
  locations: readonly Location[],
): Promise<(item: CreatedItem) => boolean> {
  const sent = locations.filter(([, , message]) => message !== '');
  const queues = sent.length > 0 ? await registeredQueues(redis) : [];
  /** By key and queue: ids of the dead letters of own tasks, and undefined for one that has not begun. */
  const found = new Map<string, string | undefined>();
  for (const [name, to, message] of sent) {
    for (const { queueId, queue } of queues.filter((one) => ['', one.queue].includes(to))) {
      const location = JSON.stringify([name, queue]);
      const inConversation = await findMessage(redis, { queueId, key: name });
      if (inConversation) {
        if (inConversation.messageId === message) found.set(location, '');
        continue;
      }
      const record = await readTask(redis, { queueId, key: name }, ...MESSAGE_FIELDS);
      const { messageId, messageIds, historyBeforeReplay, pastMessages } = record;
      const messages = [messageId, messageIds, historyBeforeReplay && pastMessages].join('\n');
      if (messages.includes(message)) found.set(location, record.deadLetterId ?? '');
      else if (!record.fingerprint && !found.has(location)) found.set(location, undefined);
    }
  }
  return ({ name, queue, deadLetter, isChange }) => {
    const location = JSON.stringify([name, queue]);
    const deadId = found.get(location);
    if (deadId === undefined) return found.has(location) && !isChange && deadLetter === undefined;
    return deadLetter === undefined || deadLetter === deadId;
  };
}

/** Anyone can give a task the key of a join. Only its group and this package know the nonce in it. */
async function joinedBy(redis: RedisClient, key: string): Promise<string | undefined> {
  const join = readJoinKey(key);
  if (!join) return undefined;
  const [base = ''] = redis.keys.group(join.group);
  const writer = await redis.ask((client) => client.hget(base, 'writer'));
  return writer?.startsWith(join.nonce) ? join.group : undefined;
}
