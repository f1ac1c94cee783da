import { z } from 'zod/v4';

import { UnavailableError } from '../core/errors';
import type { Delivery } from '../domain/message';
import { ClosedError, sleep } from '../core/retryWhileUnavailable';
import { readSettings } from '../core/validation';
import { conversationOfRun } from '../messages/conversation';
import { currentTime } from '../core/time';
import { truncate } from '../core/text';
import { isSameName } from '../core/values/text';
import { readQueueSnapshots } from '../rabbitmq/brokerState';
import { type DeadLetterCopy, readOriginal } from './copy';
import {
  type DeadLetter,
  type DeadLetterQueue,
  type DeadLetterSummary,
  readDeadLetter,
  readDeadLetterId,
  readWholeDeadLetter,
} from './deadLetter';
import { DeadLetterIndex } from './deadLetterIndex';
import { scanDeadLetters } from './scan';

const MAX_AGE_MS = 366 * 24 * 3_600_000;

/** Selects the dead letters that match every given field. An empty filter selects all. */
const deadLetterFilterSchema = z.object({
  /** Ids of dead letters. */
  ids: z.array(z.string().min(1)).min(1).optional(),
  reasons: z.array(z.string().min(1)).min(1).optional(),
  /** As `DeadLetterSummary` has it. */
  cause: z.string().min(1).optional(),
  intent: z.string().min(1).optional(),
  tenant: z.string().min(1).optional(),
  /** Key of the task, or the chat ID of a conversation's run. */
  key: z.string().min(1).optional(),
  /** Key, ID or ref of the task. */
  task: z.string().min(1).optional(),
  /** Selects by the key of the task, for callers that may not see every task. */
  ofTask: z
    .custom<(key: string, queue: string | null) => boolean>((test) => typeof test === 'function')
    .optional(),
  /** Text in the error's name or message, ignoring case. */
  error: z.string().min(1).optional(),
  /** Minimum and maximum time since the task was dead-lettered, ms. A dead letter without a time matches neither. */
  olderThanMs: z.int().min(0).max(MAX_AGE_MS).optional(),
  newerThanMs: z.int().min(0).max(MAX_AGE_MS).optional(),
});

export type DeadLetterFilter = z.infer<typeof deadLetterFilterSchema>;

/** The dead letters to discard or replay. */
export const selectionSchema = z.object({
  filter: deadLetterFilterSchema.prefault({}),
  /** Maximum number, the oldest first; absent: all that match. */
  limit: z.int().min(1).optional(),
  /** Only counts what would be done. */
  dryRun: z.boolean().default(false),
});

const browseSchema = z.object({
  filter: deadLetterFilterSchema.prefault({}),
  /** Dead letters to return, 0 to 100,000. Further ones are only counted. */
  limit: z.int().min(0).max(100_000).default(50),
  /** Matches to skip before the first one that is returned. */
  offset: z.int().min(0).default(0),
  /** Stops at the limit, so that only the returned dead letters are counted. */
  untilLimit: z.boolean().default(false),
});

export type BrowseOptions = z.input<typeof browseSchema>;

export interface Browsed<Found> {
  /** The oldest first. */
  readonly deadLetters: readonly Found[];
  /** Dead letters that were read, whether they matched or not. */
  readonly looked_at: number;
  readonly matched: number;
  readonly groups: Groups;
}

/**
 * Reads a dead-letter queue without changing it. With Redis it reads the index of the queue, else it takes all messages
 * and puts them back: other readers do not see them meanwhile.
 *
 * @throws ValidationError for an invalid filter
 * @throws AgentSwarmError when the queue does not exist or a server is unavailable
 */
export async function browse(
  queue: DeadLetterQueue,
  options: BrowseOptions,
): Promise<Browsed<DeadLetterSummary>> {
  const source = (await currentIndex(queue)) ?? inQueue(queue);
  return await browseIn(source, options, (summary) => summary);
}

/** Like `browse`, with body, headers and stack. When one of them is too large for the index, it reads the queue. */
export async function browseWhole(
  queue: DeadLetterQueue,
  options: BrowseOptions,
): Promise<Browsed<DeadLetter>> {
  const browsed = await browseForDisplay(queue, options);
  const isWhole = (one: DeadLetterSummary | DeadLetter): one is DeadLetter => 'body' in one;
  const deadLetters = browsed.deadLetters.filter(isWhole);
  if (deadLetters.length === browsed.deadLetters.length) return { ...browsed, deadLetters };
  return await browseQueue(queue, options);
}

/** The same, but without the content of those that are too large for the index. */
export async function browseForDisplay(
  queue: DeadLetterQueue,
  options: BrowseOptions,
): Promise<Browsed<DeadLetterSummary | DeadLetter>> {
  const index = await currentIndex(queue);
  if (!index) return await browseQueue(queue, options);
  const browsed = await browseIn(index, options, (summary) => summary);
  const whole = await index.readWhole(browsed.deadLetters);
  return { ...browsed, deadLetters: browsed.deadLetters.map((one, at) => whole[at] ?? one) };
}

async function browseQueue(
  queue: DeadLetterQueue,
  options: BrowseOptions,
): Promise<Browsed<DeadLetter>> {
  return await browseIn(inQueue(queue), options, (summary, delivery) =>
    readWholeDeadLetter(delivery, summary),
  );
}

/** Like `browseWhole`, with the original messages, which only the queue has. */
export async function copyDeadLetters(
  queue: DeadLetterQueue,
  options: BrowseOptions,
): Promise<DeadLetterCopy[]> {
  const { deadLetters } = await browseIn(inQueue(queue), options, (_summary, message) => message);
  const copies: DeadLetterCopy[] = [];
  for (const message of deadLetters) {
    const original = await readOriginal(message, queue.withRedis);
    copies.push({ ...readWholeDeadLetter(message), original });
  }
  return copies;
}

/** Dead letters in the index, or in the queue with their messages. */
interface Source<Message extends unknown[]> {
  /** @param visit returns false to see no more */
  forEach(visit: (summary: DeadLetterSummary, ...message: Message) => boolean): Promise<unknown>;
}

const inQueue = (queue: DeadLetterQueue): Source<[Delivery]> => ({
  forEach: (visit) =>
    scanDeadLetters(queue, { onDeadLetter: (message) => visit(readDeadLetter(message), message) }),
});

async function browseIn<Message extends unknown[], Found>(
  source: Source<Message>,
  options: BrowseOptions,
  read: (summary: DeadLetterSummary, ...message: Message) => Found,
): Promise<Browsed<Found>> {
  const { filter, limit, offset, untilLimit } = readSettings(browseSchema, options);
  const matches = matcher(filter);
  const deadLetters: Found[] = [];
  const counts = new DeadLetterCounts();
  const progress = { looked_at: 0, matched: 0 };
  await source.forEach((summary, ...message) => {
    progress.looked_at += 1;
    if (!matches(summary)) return true;
    progress.matched += 1;
    counts.add(summary);
    if (progress.matched > offset && deadLetters.length < limit)
      deadLetters.push(read(summary, ...message));
    return !untilLimit || deadLetters.length < limit;
  });
  return { deadLetters, ...progress, groups: counts.groups };
}

/** A dead letter is in the queue a moment before it is in the index, and people take single messages for a moment. */
const CHECKS = 5;
const CHECK_AGAIN_MS = 200;
/** Dead letters that a rebuild holds in memory. */
const ADDED_AT_ONCE = 50;

/**
 * The index of a queue. Builds it again when it has not as many dead letters as the queue: RabbitMQ dead-lettered some
 * itself, Redis was unavailable, or somebody purged the queue. Undefined without Redis, or while it is unavailable.
 */
async function currentIndex(queue: DeadLetterQueue): Promise<DeadLetterIndex | undefined> {
  if (!queue.withRedis) return undefined;
  try {
    let index: DeadLetterIndex | undefined;
    for (let check = 1; check <= CHECKS; check += 1) {
      if (index) await sleep(CHECK_AGAIN_MS);
      const { broker, queues } = await readQueueSnapshots(queue.broker, [queue.queue]);
      const depth = queues.get(queue.queue)?.ready;
      // A scan finds out why.
      if (depth === undefined) return undefined;
      index ??= await DeadLetterIndex.of(queue, broker.cluster);
      if (await index?.fits(depth)) return index;
    }
    if (index) await rebuild(index, queue);
    return index;
  } catch (error) {
    if (error instanceof UnavailableError) return undefined;
    throw error;
  }
}

/** How long to wait while others read the queue, ms. */
const READ_AGAIN_MS = 1000;

/**
 * Whether a dead letter is in its queue. Reads the whole queue only when its index does not fit.
 *
 * @throws AgentSwarmError when a server is unavailable or the queue does not exist; ClosedError when the signal aborts
 */
export async function hasDeadLetter(
  queue: Required<DeadLetterQueue>,
  id: string,
  signal?: AbortSignal,
): Promise<boolean> {
  for (;;) {
    if (signal?.aborted) throw new ClosedError('closed');
    const index = await currentIndex(queue);
    if (!index) {
      const missing = 'The dead-letter queue is temporarily unavailable.';
      throw new UnavailableError('unreachable', missing, 'The lookup is retried automatically.');
    }
    const { isRead, has } = await index.find(id);
    // Others may be about to correct the index.
    if (!isRead) return has;
    await sleep(READ_AGAIN_MS, signal);
  }
}

/** Does nothing while another process reads the queue. Triggers add the dead letters that arrive meanwhile. */
async function rebuild(index: DeadLetterIndex, queue: DeadLetterQueue): Promise<void> {
  const reader = await index.startReading('alone');
  if (!reader) return;
  const before = await index.ids();
  const seen = new Set<string>();
  const waiting: (() => Promise<void>)[] = [];
  const addAll = () => Promise.all(waiting.splice(0).map((add) => add()));
  const onDeadLetter = async (delivery: Delivery) => {
    const id = readDeadLetterId(delivery);
    // Copies of a message have one id. Each is an entry, so that the numbers fit.
    const entry = seen.has(id) ? `${id} ${seen.size}` : id;
    seen.add(entry);
    if (waiting.push(() => index.add(delivery, entry)) === ADDED_AT_ONCE) await addAll();
    return true;
  };
  try {
    await scanDeadLetters({ ...queue, withRedis: undefined }, { onDeadLetter });
    await addAll();
    await index.remove(before.filter((entry) => !seen.has(entry)));
  } finally {
    await reader.end();
  }
}

/**
 * One dead letter with all of its content. Undefined when the queue has none with this id.
 *
 * @throws AgentSwarmError when the queue does not exist or a server is unavailable
 */
export async function getDeadLetter(
  queue: DeadLetterQueue,
  id: string,
): Promise<DeadLetter | undefined> {
  const options = { filter: { ids: [id] }, limit: 1, untilLimit: true };
  return (await browseWhole(queue, options)).deadLetters[0];
}

/** The filter of version 1.0 was not told the id. */
type OfTask = (...of: [key: string, queue: string | null, id: string]) => boolean;

export function matcher(filter: DeadLetterFilter): (deadLetter: DeadLetterSummary) => boolean {
  const { reasons, cause, olderThanMs, newerThanMs } = filter;
  const ofTask: OfTask | undefined = filter.ofTask;
  const ids = filter.ids && new Set(filter.ids);
  const error = filter.error?.toLowerCase();
  const now = currentTime();
  return (deadLetter) => {
    const { id, reason, intent, tenant, key, failed_at: at } = deadLetter;
    const age = at === null ? NaN : now - Date.parse(at);
    const chat = conversationOfRun(key ?? '') && deadLetter.task_id;
    const errors = [deadLetter.error, deadLetter.message];
    return (
      (!ids || ids.has(id)) &&
      (!reasons || reasons.includes(reason)) &&
      (!cause || cause === deadLetter.cause) &&
      (!filter.intent || isSameName(filter.intent, intent)) &&
      (!filter.tenant || isSameName(filter.tenant, tenant)) &&
      (!filter.key || filter.key === key || filter.key === chat) &&
      (!filter.task || [key, deadLetter.task_id, deadLetter.ref].includes(filter.task)) &&
      (!ofTask || (key !== null && ofTask(key, deadLetter.queue, id))) &&
      (!error || errors.some((each) => each?.toLowerCase().includes(error))) &&
      (olderThanMs === undefined || age >= olderThanMs) &&
      (newerThanMs === undefined || age <= newerThanMs)
    );
  };
}

/** The number of dead letters for each value, the most frequent first. */
export type Counts = Readonly<Record<string, number>>;

/** Dead letters with the same cause, which is also a filter. */
export interface CauseCount {
  readonly cause: string;
  readonly count: number;
  /** ISO times of the first and the last failure; null when unknown. */
  readonly first: string | null;
  readonly last: string | null;
}

const FIELDS = ['reason', 'intent', 'tenant', 'error'] as const;

/** Dead letters counted by their fields, and by cause. An unknown value is counted as `(none)`. */
export type Groups = Readonly<Record<(typeof FIELDS)[number], Counts>> & {
  /** The most frequent first. */
  readonly causes: readonly CauseCount[];
};

/** Distinct values that are counted for each field. Further values are counted together as `(others)`. */
const MAX_VALUES = 200;
const MAX_VALUE_LENGTH = 120;

/** Counts dead letters in bounded memory. The oldest has to be added first. */
export class DeadLetterCounts {
  private readonly fields = FIELDS.map((field) => [field, new Map<string, number>()] as const);
  private readonly causes = new Map<string, CauseCount>();

  add(deadLetter: DeadLetterSummary): void {
    const { error, message, cause, failed_at: at } = deadLetter;
    for (const [field, counts] of this.fields) {
      count(counts, field === 'error' ? (error ?? message) : deadLetter[field]);
    }
    const name = counted(this.causes, cause);
    const { count: before = 0, first, last } = this.causes.get(name) ?? {};
    const times = { first: first ?? at, last: at ?? last ?? null };
    this.causes.set(name, { cause: name, count: before + 1, ...times });
  }

  get groups(): Groups {
    const fields = this.fields.map(([field, counts]) => [field, sorted(counts)]);
    const causes = [...this.causes.values()].sort((a, b) => b.count - a.count);
    return { ...(Object.fromEntries(fields) as Omit<Groups, 'causes'>), causes };
  }
}

const counted = (counts: ReadonlyMap<string, unknown>, name: string): string =>
  counts.has(name) || counts.size < MAX_VALUES ? name : '(others)';

function count(counts: Map<string, number>, value: string | null): void {
  const name = counted(counts, truncate(value || '(none)', MAX_VALUE_LENGTH));
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

function sorted(counts: ReadonlyMap<string, number>): Counts {
  return Object.fromEntries([...counts].sort(([, a], [, b]) => b - a));
}
