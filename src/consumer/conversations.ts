import { ClosedError } from '../core/retryWhileUnavailable';
import type { ConsumerSettings, ConversationSettings } from '../domain/settings';
import { currentTime } from '../core/time';
import type { SettleResult, Task } from '../domain/task';
import {
  conversationDelivery,
  conversationOf,
  hasId,
  type ConversationIdentity,
  type ConversationMessage,
  messageNamesIn,
  messageNameOf,
} from '../messages/conversation';
import { decode } from '../messages/decode';
import type { Delivery } from '../domain/message';
import type { RedisClient, WaitForRedis } from '../redis/client';
import { readTask, type TaskRecord } from '../redis/taskRecord';
import type { Deliveries, SessionChannel } from './deliveries';
import type { TaskLeases } from '../tasks/leases';
import { memoryOf } from './admission/waitQueues';
import { ackEach } from './settlement/settle';
import type { TaskPayloads } from '../payloads/taskPayloads';
import type { WaitingRoom } from './admission/waitingRoom';

export interface ConversationsContext {
  readonly settings: ConsumerSettings;
  readonly conversation: ConversationSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly waitForRedis: WaitForRedis;
  readonly waitingRoom: WaitingRoom;
  readonly taskLeases: TaskLeases;
  readonly payloads: TaskPayloads;
  readonly deliveries: Deliveries;
}

/** A message that is unacked in this process. When RabbitMQ delivers it again, the new delivery takes its place. */
interface Message extends ConversationMessage {
  readonly name: string;
  task: Task;
  channel: SessionChannel;
  /** Size of its data that came from Redis. */
  readonly storedBytes: number;
}

interface Run {
  /** None for a task that returned as one message, such as a retry. */
  messages: readonly Message[];
  readonly withdrawing: AbortController;
  isOver: boolean;
  /** Redis knew its messages as a task, on which another process may work. */
  wasKnown?: boolean;
}

interface Conversation {
  readonly name: string;
  readonly waiting: Message[];
  readonly runs: Set<Run>;
  /** The task of the last run comes back until then, ms of the monotonic clock. */
  closedUntil: number;
  /** Its last run was stopped, so that all that waits begins as one task. */
  beginsAgain: boolean;
  timer?: NodeJS.Timeout;
}

/**
 * How long messages wait here for the end of the run before them, ms. Then they wait as a task of their own, in the
 * waiting room, which returns them to RabbitMQ before its consumer timeout.
 */
const MAX_HOLD_MS = 3.5 * 60_000;
/** How much later than planned a retry may return, ms. */
const LATE_MS = 2000;
/** Messages of one run, bytes. */
const MAX_RUN_BYTES = 1024 * 1024;
/** How long before its deadline a message begins, ms. */
const BEFORE_DEADLINE_MS = 1000;
/** How long a message may take to be delivered again after a lost connection, ms. */
const RETURN_MS = 5 * 60_000;

/**
 * Collects the messages of each conversation, and runs them as one task after a pause. They stay unacked until that task
 * is settled: RabbitMQ has the only copy, so after a crash all come again. The lease of the conversation keeps its runs
 * apart, also those of several processes.
 */
export class Conversations {
  private readonly open = new Map<string, Conversation>();
  private held = 0;
  private running = 0;
  /** Called when `length` grows. */
  changed: () => void = () => undefined;

  constructor(private readonly ctx: ConversationsContext) {}

  /** How many messages are unacked without a slot of their own. */
  get length(): number {
    return this.held - this.running;
  }

  /** Takes a delivery that is verified. Never rejects. */
  async process(delivery: Delivery, channel: SessionChannel): Promise<void> {
    const { deliveries } = this.ctx;
    try {
      const found = await this.read(delivery, channel);
      if (found) this.add(this.named(found.name), found.message);
      else if (messageNamesIn(delivery) === '') await deliveries.process(delivery, channel);
      else await this.resume(delivery, channel);
    } catch (error) {
      await deliveries.failed(error, delivery, channel);
    }
  }

  /** All unacked messages are back in their queue, and come again. */
  forget(): void {
    for (const conversation of this.open.values()) {
      this.held -= this.takeOut(conversation, conversation.waiting.length).length;
      this.schedule(conversation);
    }
  }

  /** Undefined for a message that is a task of its own: one that cannot be read, for example, or a retry. */
  private async read(delivery: Delivery, channel: SessionChannel) {
    const { settings, conversation, payloads } = this.ctx;
    const decoded = decode(delivery, settings);
    if (decoded.kind === 'unreadable' || messageNamesIn(delivery) !== '') return undefined;
    const { task } = decoded;
    // Attachments stay references.
    const { ref, ...others } = task.reference;
    const loaded = await payloads.load({ ...task, reference: others }, channel.signal);
    if (loaded.kind === 'not_loaded') return undefined;
    const reference = { ...loaded.reference, ref };
    const name = conversationOf(task, reference, conversation);
    if (name === undefined) return undefined;
    const storedBytes = loaded.claims.length > 0 ? JSON.stringify(reference.data ?? {}).length : 0;
    const { opens } = loaded;
    const message = { name: messageNameOf(task), task, channel, reference, opens, storedBytes };
    return { name, message };
  }

  private named(name: string): Conversation {
    const known = this.open.get(name);
    if (known) return known;
    const runs = new Set<Run>();
    const conversation = { name, waiting: [], runs, closedUntil: 0, beginsAgain: false };
    this.open.set(name, conversation);
    return conversation;
  }

  private add(conversation: Conversation, message: Message): void {
    if (message.channel.signal.aborted || this.isInRun(conversation, message)) {
      return this.schedule(conversation);
    }
    conversation.waiting.push(message);
    this.held += 1;
    this.ctx.waitingRoom.keyQueues.bytes += sizeOf(message);
    this.withdraw(conversation);
    this.schedule(conversation);
    this.changed();
  }

  /** After a lost connection the messages of a run come again. Its end settles the new deliveries. */
  private isInRun({ runs }: Conversation, { name, task, channel }: Message): boolean {
    // Without an id, one that was not delivered before is another message with the same words.
    if (!hasId(name) && !task.seenBefore) return false;
    for (const { messages, isOver } of runs) {
      const lost = messages.find((one) => one.name === name && one.channel.signal.aborted);
      if (!lost) continue;
      Object.assign(lost, { task, channel });
      if (isOver) void this.ctx.deliveries.drop(task, channel);
      return true;
    }
    return false;
  }

  /** Stops the run if it shall begin again with what has come. Not forever: somebody waits for an answer. */
  private withdraw({ name, runs, waiting }: Conversation): void {
    const { conversation: options, taskLeases, waitingRoom } = this.ctx;
    if (options.ifRunning !== 'start_again') return;
    for (const { messages, withdrawing, isOver, wasKnown } of runs) {
      if (wasKnown && !taskLeases.find(name)) continue;
      const [first] = messages;
      const isLate = !first || performance.now() - first.task.arrivedAt > options.maxWaitMs;
      const isFull = messages.length + waiting.length > options.maxMessages;
      if (isOver || isLate || isFull || withdrawing.signal.aborted) continue;
      withdrawing.abort();
      waitingRoom.wakeAll();
      // Without Redis the run goes on. If it succeeds, the new messages are answered next.
      taskLeases.stopRun(name).catch(() => undefined);
    }
  }

  /** Sets the time at which the next run begins. */
  private schedule(conversation: Conversation): void {
    const { name, runs, waiting, closedUntil } = conversation;
    clearTimeout(conversation.timer);
    const now = performance.now();
    if (waiting.length > 0) {
      const ms = Math.max(0, this.nextRunAt(conversation) - now);
      conversation.timer = setTimeout(() => void this.begin(conversation), ms);
    } else if (closedUntil > now) {
      conversation.timer = setTimeout(() => this.schedule(conversation), closedUntil - now).unref();
    } else if (runs.size === 0) {
      this.open.delete(name);
    }
  }

  /** ms of the monotonic clock */
  private nextRunAt({ waiting, runs, closedUntil }: Conversation): number {
    if (this.ctx.waitingRoom.keyQueues.isFull) return 0;
    const first = waiting[0]?.task.arrivedAt ?? 0;
    const isBusy = [...runs].some(({ isOver }) => !isOver);
    const freeAt = Math.min(isBusy ? Infinity : closedUntil, first + MAX_HOLD_MS);
    const { quietMs, maxWaitMs, maxMessages } = this.ctx.conversation;
    if (waiting.length >= maxMessages) return freeAt;
    const last = Math.max(...waiting.map(({ task }) => task.arrivedAt));
    const deadline = Math.min(...waiting.map(({ task }) => task.deadline ?? Infinity));
    const inTime = performance.now() + deadline - currentTime() - BEFORE_DEADLINE_MS;
    const longest = first + Math.max(maxWaitMs, quietMs);
    return Math.max(freeAt, Math.min(last + quietMs, longest, inTime));
  }

  /** Puts back what came before the others. */
  private putBack({ waiting }: Conversation, messages: readonly Message[]): void {
    waiting.unshift(...messages);
    for (const message of messages) this.ctx.waitingRoom.keyQueues.bytes += sizeOf(message);
  }

  private takeOut({ waiting }: Conversation, count: number): Message[] {
    const messages = waiting.splice(0, count);
    for (const message of messages) this.ctx.waitingRoom.keyQueues.bytes -= sizeOf(message);
    return messages;
  }

  private async begin(conversation: Conversation): Promise<void> {
    const { waiting } = conversation;
    const { maxMessages } = this.ctx.conversation;
    waiting.sort(bySending);
    let [count, bytes] = [0, 0];
    while (count < Math.min(waiting.length, maxMessages)) {
      bytes += sizeOf(waiting[count] as Message);
      if (count > 0 && bytes > MAX_RUN_BYTES) break;
      count += 1;
    }
    const messages = this.takeOut(conversation, count);
    await this.run(conversation, messages, (run) => this.runAsTask(conversation, run));
  }

  /** A task of the conversation comes as one message: a retry, or one that could not run yet. */
  private async resume(delivery: Delivery, channel: SessionChannel): Promise<void> {
    const { deliveries, settings } = this.ctx;
    const decoded = decode(delivery, settings);
    const conversation = this.named(decoded.kind === 'decoded' ? decoded.task.key : '');
    conversation.closedUntil = 0;
    this.held += 1;
    await this.run(conversation, [], () => deliveries.process(delivery, channel));
    this.held -= 1;
  }

  private async run(
    conversation: Conversation,
    messages: readonly Message[],
    operation: (run: Run) => Promise<SettleResult | undefined>,
  ): Promise<void> {
    const run: Run = { messages, withdrawing: new AbortController(), isOver: false };
    conversation.runs.add(run);
    this.running += 1;
    this.schedule(conversation);
    const result = await operation(run);
    run.isOver = true;
    this.running -= 1;
    const isLost = ({ channel }: Message) => channel.signal.aborted;
    const back = result ? [] : run.messages.filter((message) => !isLost(message));
    this.held -= run.messages.length - back.length;
    this.putBack(conversation, back);
    conversation.beginsAgain = back.length > 0;
    if (result?.kind === 'retried' || result?.kind === 'requeued') {
      const delayMs = result.kind === 'retried' ? result.retry.delayMs : result.delayMs;
      conversation.closedUntil = performance.now() + delayMs * 1.01 + LATE_MS;
    }
    run.messages = result ? run.messages.filter(isLost) : [];
    const forget = () => {
      conversation.runs.delete(run);
      this.schedule(conversation);
    };
    if (run.messages.length === 0) return forget();
    setTimeout(forget, RETURN_MS).unref();
    this.schedule(conversation);
  }

  /** Runs the messages as one task. @returns undefined when they are not settled */
  private async runAsTask(conversation: Conversation, run: Run): Promise<SettleResult | undefined> {
    const { deliveries, conversation: options } = this.ctx;
    const { name, beginsAgain } = conversation;
    const { messages } = run;
    const [{ channel }] = messages as [Message];
    conversation.beginsAgain = false;
    try {
      const known = await this.known(name, channel.signal);
      // Its messages come again.
      if (channel.signal.aborted) throw new ClosedError('closed');
      const { handled, next: found, later, identity } = recognise(messages, known, beginsAgain);
      // A message whose deadline has passed is a dead letter of its own.
      const late = identity
        ? []
        : found.filter(({ task }) => Number(task.deadline) <= currentTime());
      const next = found.filter((one) => !late.includes(one));
      this.held -= handled.length + late.length;
      run.messages = next;
      run.wasKnown = identity !== undefined;
      this.putBack(conversation, later);
      this.schedule(conversation);
      await Promise.all([
        ...handled.map((one) => deliveries.drop(one.task, one.channel)),
        ...late.map((one) => deliveries.process(one.task.delivery, one.channel)),
      ]);
      if (next.length === 0) return undefined;
      return await deliveries.process(conversationDelivery(name, next, options, identity), {
        ack: ackEach(next),
        signal: AbortSignal.any([channel.signal, run.withdrawing.signal]),
        restart: channel.restart,
        arrivedAt: Math.min(...next.map(({ task }) => task.arrivedAt)),
        withdrawn: run.withdrawing.signal,
      });
    } catch (error) {
      for (const one of run.messages) {
        await deliveries.failed(error, one.task.delivery, one.channel);
      }
      if (error instanceof ClosedError) return undefined;
      return { kind: 'dead_lettered', reason: 'internal_error' };
    }
  }

  private async known(name: string, signal: AbortSignal): Promise<LastTask> {
    const { redis, queueId, waitForRedis } = this.ctx;
    return await waitForRedis(() => readTask(redis, { queueId, key: name }, ...FIELDS), signal);
  }
}

const FIELDS = [
  'state',
  'isPublished',
  'messageId',
  'fingerprint',
  'conversationMessages',
  'pastConversationMessages',
] as const;

/** The record of the last task of a conversation. */
type LastTask = TaskRecord<(typeof FIELDS)[number]>;

interface Recognised {
  /** Their task has ended, or has a later message. */
  readonly handled: readonly Message[];
  readonly next: readonly Message[];
  readonly later: readonly Message[];
  /** What the task of `next` was recorded as, if it is one that began before. */
  readonly identity?: ConversationIdentity | undefined;
}

/**
 * Finds messages that were in a run before: after a crash, or because their sender has repeated them. A run that did not
 * end begins again with the same messages, so that it can use the answers for which it has paid; others are next.
 *
 * A message without an id is only recognised while its run has not ended. After that it may be new.
 *
 * @param beginsAgain the last run was stopped, and all messages are one task
 */
export function recognise(
  messages: readonly Message[],
  last: LastTask,
  beginsAgain: boolean,
): Recognised {
  const { state, isPublished, messageId: id = '', fingerprint = '' } = last;
  const { conversationMessages: current = '', pastConversationMessages: past = '' } = last;
  const others = [...messages];
  const take = (names: string, fits: (message: Message) => boolean) =>
    names.split(' ').flatMap((name) => {
      const at = others.findIndex((one) => one.name === name && fits(one));
      return at < 0 ? [] : others.splice(at, 1);
    });
  const isNamed = ({ name }: Message) => hasId(name);
  const isOver = state === 'done' || state === 'canceled';
  const handled = [...take(past, isNamed), ...(isOver ? take(current, isNamed) : [])];
  const begun =
    isOver || (beginsAgain && !isPublished)
      ? []
      : take(current, (one) => isNamed(one) || (!isPublished && one.task.seenBefore));
  const isWhole = begun.length === current.split(' ').length;
  // A whole task is asked for as if it had come again itself: its retry or dead letter may be lost.
  if (isPublished && !isWhole) handled.push(...begun.splice(0));
  // Its sender repeated it.
  const names = new Set([past, isOver || begun.length > 0 ? current : ''].join(' ').split(' '));
  for (const one of [...others]) {
    if (!isNamed(one)) continue;
    if (names.has(one.name)) handled.push(...others.splice(others.indexOf(one), 1));
    names.add(one.name);
  }
  if (begun.length === 0) return { handled, next: others, later: [] };
  return {
    handled,
    next: begun,
    later: others,
    identity: isWhole ? { id, fingerprint } : undefined,
  };
}

const sizeOf = ({ task, storedBytes }: Message): number => memoryOf(task.delivery) + storedBytes;

function bySending({ task: one }: Message, { task: other }: Message): number {
  const [before, after] = [one.delivery.tag, other.delivery.tag];
  return (
    one.firstSeen - other.firstSeen || before.epoch - after.epoch || before.number - after.number
  );
}
