import { ClosedError } from '../../../base/core/errors';
import type { Callbacks } from '../../callbacks/callbacks';
import type { ConversationRuns } from '../../conversations/runs';
import type { Ack, Delivery, DeliveryTag, Rank } from '../../../base/domain/message';
import type { RunResult } from '../../../base/domain/outcome';
import type { ConsumerSettings } from '../../../base/domain/settings';
import type { SettleResult, Task } from '../../../base/domain/task';
import { withBacklogKey } from '../../../base/messages/backlogKey';
import { decode } from '../../../base/messages/decode';
import type { Ranks } from '../../../base/messages/rank';
import type { TaskPayloads } from '../../payloads/taskPayloads';
import type { WaitForRedis } from '../../../base/redis/client';
import type { CancelCheck } from '../../tasks/cancel/cancelCheck';
import { type SetAside, TASK_QUEUE } from '../../tasks/lifecycle/setAside';
import type { ConsumerSpan } from '../../../base/telemetry/consumerSpan';
import type { Admission } from '../admission/createAdmission';
import type { Requeue, Spill } from '../admission/exits';
import { passGates } from '../admission/gate';
import type { OverflowSource, Ticket } from '../admission/ticket';
import { LeasedRun, type RunContext } from './runs';
import type { LeasedTask, Settlement } from '../settlement/settle';
import type { ListWriter } from '../../tasks/lists/listWriter';

/** The channel on which a delivery arrived. `signal` aborts when the channel or the consumer closes. */
export interface DeliveryChannel {
  readonly ack: Ack;
  readonly signal: AbortSignal;
  readonly span?: ConsumerSpan;
  /** The overflow queue that the delivery came from, if any. */
  readonly source?: OverflowSource;
  /** Receives the delivery's ticket, which shows its progress. */
  readonly onTicket?: (ticket: Ticket) => void;
  /** Called when processing is interrupted before the delivery has been settled. */
  readonly interrupted?: (tag: DeliveryTag, hadLease: boolean, rank: Rank) => void;
  /** Called before a delivery that has no lease is republished. */
  readonly moving?: (tag: DeliveryTag, rank: Rank) => void;
}

/** The dependencies of `processDelivery`. */
export interface DeliveryContext extends Pick<Admission, 'driver' | 'leasedGates' | 'holdGate'> {
  readonly settings: ConsumerSettings;
  readonly waitForRedis: WaitForRedis;
  readonly ranks: Ranks;
  readonly cancelCheck: CancelCheck;
  readonly setAside: SetAside;
  readonly payloads: TaskPayloads;
  readonly lists: ListWriter;
  readonly runs: RunContext;
  readonly settlement: Settlement;
  /** Counts a task as running. Call the returned function when the task stops running. */
  begins(): () => void;
  readonly callbacks: Callbacks;
  readonly conversationRuns: ConversationRuns;
  /** Records the result of an execution that started at `startedAt` (`performance.now()`). */
  ran(result: RunResult, startedAt: number): void;
}

/**
 * Processes one delivery: decodes it, acquires its task's lease, runs the admission checks, loads payloads, runs the
 * workflow and settles the outcome. Each step returns a discriminated union, and only the settle step acks the
 * delivery. `Deliveries` calls this for each message received.
 *
 * @returns undefined when the message has moved to an overflow queue
 * @throws ClosedError when the consumer or its channel closed before an execution started; RabbitMQ then redelivers the
 *   message
 */
export async function processDelivery(
  delivery: Delivery,
  channel: DeliveryChannel,
  ctx: DeliveryContext,
): Promise<SettleResult | undefined> {
  const { ack, signal, span, source } = channel;
  const { driver, settlement } = ctx;
  const decoded = decode(delivery, ctx.settings);
  if (decoded.kind === 'unreadable') {
    return await settlement.deadLetterUnrecorded(delivery, decoded, ack);
  }
  const { task } = decoded;
  const ticket = driver.ticketFor(task, ctx.ranks.of(task), signal, source);
  channel.onTicket?.(ticket);
  let hadLease = false;
  try {
    for (let isNew = true; ; isNew = false) {
      const entered = await driver.enter(ticket, span, isNew);
      ticket.reach(entered.kind === 'acquired' ? 'leased' : 'settling');
      if (entered.kind === 'spill' || entered.kind === 'requeue') {
        channel.moving?.(delivery.tag, ticket.arrival.rank);
        return await republish(ticket, entered, ack, ctx);
      }
      hadLease = true;
      ctx.holdGate.tasks.remove(task);
      const result =
        entered.kind === 'acquired'
          ? await processLeased({ task, ...entered }, ticket, channel, ctx)
          : await settlement.settleWithoutRun(task, entered, ack);
      // If `result` is undefined, the lease was lost. The loop then reads the task's state again to decide what to do.
      if (result) return result;
      ticket.endPermits();
      ticket.reach('admission');
    }
  } catch (error) {
    channel.interrupted?.(delivery.tag, hadLease, ticket.arrival.rank);
    throw error;
  } finally {
    driver.close(ticket);
  }
}

/** Lets a delivery that has no lease wait in RabbitMQ. */
async function republish(
  ticket: Ticket,
  exit: Requeue | Spill,
  ack: Ack,
  { settlement, setAside }: DeliveryContext,
): Promise<SettleResult | undefined> {
  if (ticket.isLocal) return undefined;
  const task = withBacklogKey(ticket.task, ticket.backlogKey);
  const publish = (placed: Task) =>
    exit.kind === 'spill'
      ? settlement.moveTo(placed, exit.overflowQueue, ack).then(() => undefined)
      : settlement.requeueLater(placed, exit.delayMs, ack);
  // A task that has begun holds its key, so it needs no place in line.
  if (ticket.isCopy) return await publish(task);
  const { arrival, signal } = ticket;
  const lane = exit.kind === 'spill' ? exit.overflowQueue : TASK_QUEUE;
  const delayMs = exit.kind === 'spill' ? 0 : exit.delayMs;
  return await setAside.move<SettleResult | undefined>(
    { task, rank: arrival.rank, signal, lane, delayMs },
    publish,
  );
}

/**
 * Checks the remaining limits, runs the task and records its outcome, while renewing its lease. Returns undefined if
 * the lease was lost, or the task was canceled before its start.
 */
async function processLeased(
  leased: LeasedTask,
  ticket: Ticket,
  { ack, signal, span }: DeliveryChannel,
  ctx: DeliveryContext,
): Promise<SettleResult | undefined> {
  const { task, lease } = leased;
  const { settlement } = ctx;
  const leasedRun = new LeasedRun(leased, ctx.runs);
  let over: Promise<void> | undefined;
  try {
    // Register the task's callback recipients first. They must be known before the task ends, and before its workflow
    // can pass them on to another task with the Fan Out or Hand Off operation.
    await ctx.callbacks.expect(task, signal);
    if (task.reference.agent_swarm_files) await ctx.payloads.takeFiles(task, true, signal);
    const refusal = await passGates(ctx.leasedGates, ticket, lease);
    if (refusal) ticket.reach('settling');
    if (refusal?.kind === 'requeue') {
      await ctx.waitForRedis(() => leasedRun.release(refusal.delayMs), signal);
      const requeued = withBacklogKey({ ...task, seenBefore: true }, ticket.backlogKey);
      return await settlement.requeueLater(requeued, refusal.delayMs, ack);
    }
    if (refusal) return await settlement.settle(leased, refusal, ack);
    // A Cancel may have come since the lease was requested. The next request then ends the task.
    const check = () => ctx.cancelCheck.readBatched(task);
    if (ctx.cancelCheck.isNeeded && (await ctx.waitForRedis(check, signal))?.covers)
      return undefined;
    ctx.driver.step({ kind: 'started', entry: ticket });

    const loaded = await ctx.payloads.load(task, signal);
    if (loaded.kind === 'not_loaded') {
      ticket.reach('settling');
      return await settlement.settle(leased, { kind: 'dead_lettered', cause: loaded }, ack);
    }
    ctx.lists.loaded(task, loaded);

    ticket.reach('running');
    const startedAt = performance.now();
    const run = leasedRun.start(loaded);
    over = run.over;
    for (const permit of ticket.permits) permit.started?.(run);
    ticket.permits.push({ end: ctx.begins() });
    const result = await run.result;
    ticket.reach('settling');
    if (await ctx.conversationRuns.withdraw(lease, result)) {
      leasedRun.stopRenewing();
      await run.over;
      return undefined;
    }
    for (const permit of ticket.permits) permit.ran?.(result);
    span?.ran(result);
    ctx.ran(result, startedAt);
    if (result.kind === 'run_timeout') {
      void run.succeeded.then(() => settlement.succeededAfterTimeout(leased));
    }

    return await settlement.settleRun(leased, result, ack, {
      // Stop renewing the lease once the task's outcome is recorded. After a Redis data loss, a further renewal would
      // recreate the lease of a run that has already ended.
      recorded: () => leasedRun.stopRenewing(),
      over: () => run.over,
    });
  } catch (error) {
    if (error instanceof ClosedError) await leasedRun.release(0).catch(() => undefined);
    throw error;
  } finally {
    leasedRun.stopRenewing();
    // Let the conversation start its next task only when this execution is over. The execution may still be running at
    // this point if the lease was lost.
    void Promise.resolve(over).then(() => ctx.conversationRuns.vacate(lease));
  }
}
