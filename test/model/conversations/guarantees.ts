import { HEADER } from '../../../src/base/domain/names';
import { getTask } from '../../../src';
import { queryTask } from '../../../src/engine/tasks/lookup/getTask';
import type { Message } from '../shared/simulatedBroker';
import {
  CONVERSATIONS,
  dataOf,
  namesIn,
  namesInRun,
  type ChatData,
  type ChatMessage,
  type Conversation,
  type ConversationName,
} from './messages';
import { QUEUE_ID } from '../shared/queueData';
import { LEASE_MS, type ChatSimulation, type Execution } from './simulation';

/** A run (the task that answers a batch of chat messages) that was seen being published or executed. */
interface Run {
  readonly key: string;
  readonly messages: readonly ChatMessage[];
  readonly conversation: ConversationName;
  /**
   * Whether all of this task's chat messages had missed their deadline. Such a task is published only to be
   * dead-lettered.
   */
  readonly hasExpired: boolean;
}

type RunState = Awaited<ReturnType<typeof getTask>>['state'] | 'withdrawn';

const ENDED: readonly RunState[] = ['done', 'dead_lettered', 'canceled', 'withdrawn'];
/**
 * How long before its deadline a run may be dead-lettered, in ms. A run is dead-lettered early when its next retry
 * would start after the deadline.
 */
const LONGEST_RETRY_MS = 16_000;
/** The Redis keys that may have no TTL: metric totals, outcomes that await a trigger, and the queue's pause flag. */
const PERMANENT_KEYS = ['counts', 'pending-outcomes', 'paused'];

/**
 * Checks the guarantees of conversations from the outside. It observes execution items, RabbitMQ messages, pending
 * callbacks and the results of the Task: Get operation.
 *
 * A run is the task that answers a batch of chat messages. A run is "sealed" once its batch is fixed. It is "withdrawn"
 * when the Restart With All Messages option replaces it with a new run.
 *
 * Always:
 * - An unfinished message is in RabbitMQ, as the original, as a backup copy or inside its run.
 * - A run contains messages of a single API client, tenant and chat, in the order they were sent.
 * - A message is never dead-lettered because of another message's deadline.
 * - Every Redis key has a TTL, except `PERMANENT_KEYS`.
 *
 * As long as Redis loses no data:
 * - A message belongs to one run, not counting withdrawn runs. Its status and callbacks report that run's state.
 * - The messages of a run never change.
 * - A conversation has one unfinished run and one execution at a time, apart from replays and expired messages.
 * - No run skips an older message that was already stored.
 * - Cancelling a message prevents its run, and affects no other conversation or run.
 */
export class Guarantees {
  private readonly violations: string[] = [];
  /** Deferred checks that need to read Redis. `verify` runs them before any process makes its next call. */
  private readonly pending: (() => Promise<void>)[] = [];
  private readonly runs = new Map<string, Run>();
  private readonly replayedRuns = new Set<string>();
  /** The messages that were answered by a successful execution or were dead-lettered. */
  private readonly ended = new Set<ChatMessage>();
  /** When Task: Cancel confirmed each message's cancellation, as Unix time in µs. */
  private readonly canceledAt = new Map<ChatMessage, number>();
  /**
   * The chat messages that are allowed to end as cancelled, because a cancellation targeted the message, its chat or
   * its task.
   */
  private readonly mayBeCanceled = new Set<ChatMessage>();
  /**
   * The chat messages whose run (the task that answers them) was purged from RabbitMQ. They may exist only in Redis.
   */
  private readonly inPurgedRuns = new Set<ChatMessage>();

  constructor(private readonly simulation: ChatSimulation) {}

  violate(violation: string): void {
    this.violations.push(violation);
  }

  /**
   * Runs the deferred checks, and verifies that no unfinished chat message has been lost.
   *
   * @throws if a guarantee was broken
   */
  async verify(): Promise<void> {
    for (const check of this.pending.splice(0)) await check();
    // A purged run has no message that RabbitMQ could redeliver, so a fault can leave it without its dead letter.
    for (const message of this.inPurgedRuns) {
      if ((await this.runOf(message))?.state === 'dead_lettered') this.ended.add(message);
    }
    const carried = new Set(this.simulation.inBroker.flatMap(namesIn));
    for (const message of this.open) {
      const isKept = carried.has(message.name) || this.inPurgedRuns.has(message);
      this.expect(isKept, `"${message.name}" has not ended and is not in RabbitMQ`);
    }
    if (this.violations.length > 0) throw new Error(this.violations.join('\n'));
  }

  /** Messages that must still be answered or dead-lettered. */
  get open(): ChatMessage[] {
    const { messages, hasLostData } = this.simulation;
    return messages.filter(
      (one) =>
        !this.ended.has(one) &&
        !this.mayBeCanceled.has(one) &&
        !(hasLostData && this.inPurgedRuns.has(one)),
    );
  }

  get hasPurgedRuns(): boolean {
    return this.inPurgedRuns.size > 0;
  }

  published(message: Message): void {
    const { [HEADER.idempotencyKey]: key, [HEADER.reason]: reason } = message.headers;
    if (namesInRun(dataOf(message))) this.observe(String(key), dataOf(message));
    if (reason === undefined) return;
    for (const one of this.simulation.named(namesIn(message))) {
      this.ended.add(one);
      const hasExpired = (one.deadline ?? Infinity) <= Date.now() + LONGEST_RETRY_MS;
      this.expect(
        reason !== 'deadline_exceeded' || hasExpired,
        `"${one.name}" is dead-lettered for the deadline of another message`,
      );
    }
  }

  started(execution: Execution): void {
    const { item, token } = execution;
    const data = item.data as unknown as ChatData;
    const run = this.observe(token.key, data);
    if (!run) return this.violate(`"${data.text}" is executed outside its conversation`);
    const { chat, tenant } = CONVERSATIONS[run.conversation];
    const text = data.messages?.map((message) => message.data.text).join('\n');
    // The dead letter of an expired message has the task ID of that message.
    const isNamed = item.task_id === chat || this.replayedRuns.has(run.key);
    this.expect(
      isNamed && item.tenant === tenant && data.text === text,
      `the item does not match its messages: ${JSON.stringify(item)}`,
    );
    if (this.simulation.hasLostData || this.replayedRuns.has(run.key)) return;
    for (const message of run.messages) {
      // `token.fence` can be compared with `canceledAt`, because the fencing token is the lease's grant time in µs.
      const canceledAt = this.canceledAt.get(message) ?? Infinity;
      const isSentAgain = message.sentAt.some((ms) => ms >= Math.floor(canceledAt / 1000));
      this.expect(
        token.fence < canceledAt || isSentAgain || message.mayBeDoubled,
        `"${message.name}" is executed although it was canceled`,
      );
    }
    this.checkOneExecution(execution, run);
    this.pending.push(() => this.checkOrder(run));
  }

  answered({ item }: Execution): void {
    const names = namesInRun(item.data as unknown as ChatData) ?? [];
    for (const message of this.simulation.named(names)) this.ended.add(message);
  }

  replayed(key: string): void {
    this.replayedRuns.add(key);
  }

  purged(run: Message): void {
    for (const message of this.simulation.named(namesIn(run))) this.inPurgedRuns.add(message);
  }

  async canceledMessage(message: ChatMessage): Promise<void> {
    const { messages } = this.simulation;
    this.recordCancel(message);
    this.mayBeCanceled.add(message);
    // Cancelling a message cancels its whole batch. If the batch has been formed but not yet published, the test cannot
    // see which messages it contains. Any stored message of the conversation may then be cancelled.
    const run = [...this.runs.values()].findLast((one) => one.messages.includes(message));
    const isKnown = run && !this.simulation.hasLostData && (await this.stateOf(run)) === 'canceled';
    const stored = messages.filter(
      (one) => one.conversation === message.conversation && one.takenAt < Infinity,
    );
    for (const other of isKnown ? run.messages : stored) {
      const isRuledOut = other.hasOwnKey && (await this.statusOf(other)).state !== 'canceled';
      if (!isRuledOut) this.mayBeCanceled.add(other);
    }
  }

  canceledChat(conversation: ConversationName, isScoped: boolean): void {
    const { chat } = CONVERSATIONS[conversation];
    for (const message of this.simulation.messages) {
      const isMeant = isScoped
        ? message.conversation === conversation
        : CONVERSATIONS[message.conversation].chat === chat;
      if (!isMeant) continue;
      this.mayBeCanceled.add(message);
      // Cancelling a chat affects messages that were sent earlier. A message without an ID has no send time, so it is
      // certain to be cancelled only if Redis has already stored it.
      if (isScoped && (message.hasId || message.storedAt < Infinity)) this.recordCancel(message);
    }
  }

  neverExpire(keys: readonly string[]): void {
    for (const key of keys) this.expect(PERMANENT_KEYS.includes(key), `${key} never expires`);
  }

  /**
   * Checks that a stored chat message has the status of the task that answers it, and that a lookup by chat ID never
   * returns another conversation's task.
   */
  async checkLookups(message: ChatMessage): Promise<void> {
    const { data, hasLostData } = this.simulation;
    if (hasLostData || message.storedAt === Infinity) return;
    const { chat, tenant, client = '' }: Conversation = CONVERSATIONS[message.conversation];
    const ofChat = await queryTask(data.redis, {
      queueId: QUEUE_ID,
      key: chat,
      scope: { tenant, client },
    });
    const { conversation = message.conversation } =
      this.runs.get(ofChat.conversation?.run ?? '') ?? {};
    this.expect(
      ofChat.state !== 'unknown' && conversation === message.conversation,
      `the chat of "${message.name}" has the status ${JSON.stringify(ofChat)}`,
    );
    if (!message.hasOwnKey) return;
    const status = await this.statusOf(message);
    const run = await this.runOf(message);
    const text = `"${message.name}" has the status ${JSON.stringify(status)}`;
    if (!run) return this.expect(status.state === 'queued' || status.state === 'canceled', text);
    const { result } = await this.statusOf(run);
    this.expect(
      status.conversation?.run === run.key &&
        status.state === run.state &&
        status.result === result,
      `${text}, but ${textOf(run)} is ${run.state}`,
    );
  }

  /**
   * Checks the final state, once no work is left.
   *
   * @throws if a guarantee was broken
   */
  async verifyEnd(): Promise<void> {
    const { data, messages, hasLostData } = this.simulation;
    this.neverExpire(await data.age(0));
    if (!hasLostData) {
      const callbacks = await data.dueCallbacks();
      for (const message of messages) await this.checkEnd(message, callbacks);
    }
    await this.verify();
  }

  private recordCancel(message: ChatMessage): void {
    if (!this.canceledAt.has(message)) this.canceledAt.set(message, this.simulation.data.nowUs);
  }

  private expect(holds: boolean, violation: string): void {
    if (!holds) this.violate(violation);
  }

  /**
   * Records a run (the task for a batch of chat messages) and checks its messages. Returns `undefined` if `data` is a
   * single chat message instead.
   */
  private observe(key: string, data: ChatData): Run | undefined {
    const messages = this.simulation.named(namesInRun(data) ?? []);
    if (!messages[0]) return undefined;
    const hasExpired = messages.every(({ deadline = Infinity }) => deadline <= Date.now());
    const run = { key, messages, conversation: messages[0].conversation, hasExpired };
    const isIsolated = messages.every(({ conversation }) => conversation === run.conversation);
    this.expect(isIsolated, `${textOf(run)} mixes conversations`);
    const isSorted = messages.every(
      (one, at) => !messages.slice(at).some((later) => isOlder(later, one)),
    );
    this.expect(isSorted, `${textOf(run)} is not in the order of sending`);
    if (this.simulation.hasLostData) return run;
    const known = this.runs.get(key);
    if (known) {
      this.expect(textOf(known) === textOf(run), `${textOf(known)} has become ${textOf(run)}`);
      return known;
    }
    this.runs.set(key, run);
    this.pending.push(() => this.checkRuns(run.conversation));
    return run;
  }

  private async checkRuns(conversation: ConversationName): Promise<void> {
    if (this.simulation.hasLostData) return;
    const runs = await this.runsOf(conversation);
    const unfinished = runs.filter(
      (run) => !ENDED.includes(run.state) && !this.replayedRuns.has(run.key) && !run.hasExpired,
    );
    this.expect(
      unfinished.length <= 1,
      `${unfinished.map(textOf).join(' and ')} are unfinished at once`,
    );
    const sealed = runs.flatMap(({ messages }) => messages);
    for (const [at, message] of sealed.entries()) {
      const isOnce = sealed.indexOf(message) === at || message.mayBeDoubled;
      this.expect(isOnce, `"${message.name}" is sealed twice: ${runs.map(textOf).join(', ')}`);
    }
  }

  /**
   * Checks that no other task of the conversation is executing. Executions older than the lease duration are exempt,
   * because their lease may have expired.
   */
  private checkOneExecution(execution: Execution, run: Run): void {
    for (const other of this.simulation.executionsThat('running')) {
      const otherRun = this.runs.get(other.token.key);
      if (otherRun === run || otherRun?.conversation !== run.conversation) continue;
      const isGivenUp = execution.startedAt - other.token.fence / 1000 >= LEASE_MS - 1;
      this.expect(
        isGivenUp || this.replayedRuns.has(otherRun.key),
        `${textOf(run)} starts during the execution of ${textOf(otherRun)}`,
      );
    }
  }

  private async checkOrder(run: Run): Promise<void> {
    if (this.simulation.hasLostData || (await this.stateOf(run)) === 'withdrawn') return;
    const sealed = (await this.runsOf(run.conversation)).flatMap(({ messages }) => messages);
    // The batch was open to new chat messages at least until its last message was taken from the queue.
    const sealedAfter = Math.max(...run.messages.map(({ takenAt }) => takenAt));
    for (const message of this.simulation.messages) {
      const isPassedOver =
        message.conversation === run.conversation &&
        message.storedAt <= sealedAfter &&
        run.messages.some((one) => isOlder(message, one)) &&
        !sealed.includes(message) &&
        !this.mayBeCanceled.has(message) &&
        (message.deadline ?? Infinity) > Date.now();
      this.expect(!isPassedOver, `${textOf(run)} passes over "${message.name}"`);
    }
  }

  private async checkEnd(
    message: ChatMessage,
    callbacks: Awaited<ReturnType<ChatSimulation['data']['dueCallbacks']>>,
  ): Promise<void> {
    const { name } = message;
    const run = await this.runOf(message);
    const state = run?.state ?? 'canceled';
    this.expect(ENDED.includes(state), `the run of "${name}" is still ${state}`);
    this.expect(
      state !== 'canceled' || this.mayBeCanceled.has(message),
      `"${name}" is canceled or in no run`,
    );
    await this.checkLookups(message);
    if (!run && message.hasOwnKey) {
      this.expect((await this.statusOf(message)).state === 'canceled', `"${name}" is in no run`);
    }
    // A callback for this message may come from its current task, or from any replayed task that contained the message.
    // A replayed task counts even if it was later replaced, because it sent a callback when it was dead-lettered.
    const hashes = [...this.runs.values()]
      .filter(
        ({ key, messages }) =>
          key === run?.key || (this.replayedRuns.has(key) && messages.includes(message)),
      )
      .map(({ key }) => this.simulation.data.redis.keys.task(QUEUE_ID, key));
    for (const recipient of message.callbacks) {
      const calls = callbacks.filter(({ to }) => to === recipient);
      const text = `"${name}" is ${state}, and ${recipient} gets ${JSON.stringify(calls)}`;
      // A replayed task sends callbacks only to the recipients listed in its dead letter. Other recipients may have
      // seen only the state from before the replay, so accept any final state.
      const states =
        run && this.replayedRuns.has(run.key) && message.callbacks.length > 1 ? ENDED : [state];
      this.expect(
        calls.some((call) => states.includes(call.state as RunState)),
        text,
      );
      this.expect(!run || calls.every(({ task = '' }) => hashes.includes(task)), text);
      this.expect(run !== undefined || calls.length <= 1, text);
    }
  }

  private async runOf(message: ChatMessage) {
    const runs = await this.runsOf(message.conversation);
    return runs.find(({ messages }) => messages.includes(message));
  }

  /**
   * Returns the conversation's runs with their states. Omits runs that were replaced because a new message arrived (the
   * Restart With All Messages option).
   */
  private async runsOf(conversation: ConversationName): Promise<(Run & { state: RunState })[]> {
    const runs = [...this.runs.values()].filter((run) => run.conversation === conversation);
    const all = await Promise.all(
      runs.map(async (run) => ({ ...run, state: await this.stateOf(run) })),
    );
    return all.filter(({ state }) => state !== 'withdrawn');
  }

  private async stateOf({ key }: Run): Promise<RunState> {
    const { state = 'queued', withdrawn } = await this.simulation.data.hashOf(key);
    // A conversation's task is `withdrawn` when a new chat message causes another task to replace it. It stays
    // withdrawn even if its execution later marks it as `done`, because its messages belong to the replacement.
    const isWithdrawn = withdrawn === '1' && (state === 'canceled' || state === 'done');
    return isWithdrawn ? 'withdrawn' : (state as RunState);
  }

  private async statusOf({ key }: { readonly key: string }) {
    return await getTask(this.simulation.data.redis, { queueId: QUEUE_ID, key });
  }
}

const textOf = ({ messages }: Run) => `the run [${messages.map(({ name }) => name).join(', ')}]`;

/**
 * Returns whether `one` is certainly older than `other`. A message without an ID carries no send time, so its arrival
 * time is used.
 */
function isOlder(one: ChatMessage, other: ChatMessage): boolean {
  const arrival = one.wasRedelivered || one.sentAt.length > 1 ? Infinity : one.storedAt / 1000;
  const latest = one.hasId ? Math.max(...one.sentAt) : arrival;
  return latest < Math.min(...other.sentAt);
}
