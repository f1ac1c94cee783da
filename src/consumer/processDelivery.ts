import type { Callbacks } from '../callbacks/callbacks';
import type { ConversationRuns } from '../conversations/runs';
import { ClosedError } from '../core/retryWhileUnavailable';
import type { Ack, Delivery, DeliveryTag } from '../domain/message';
import type { RunResult } from '../domain/outcome';
import type { ConsumerSettings } from '../domain/settings';
import type { SettleResult } from '../domain/task';
import { withGroup } from '../messages/backlogGroup';
import { decode } from '../messages/decode';
import type { TaskPayloads } from '../payloads/taskPayloads';
import type { WaitForRedis } from '../redis/client';
import type { ConsumerSpan } from '../telemetry/consumerSpan';
import type { Admission } from './admission/createAdmission';
import { passGates } from './admission/gate';
import { type LaneTurn, Ticket } from './admission/ticket';
import { LeasedRun, type RunContext } from './runs';
import type { LeasedTask, Settlement } from './settlement/settle';
import type { ListWriter } from '../tasks/lists/listWriter';

/** The channel on which a delivery came. `signal` aborts when the channel ends or the consumer closes. */
export interface DeliveryChannel {
  readonly ack: Ack;
  readonly signal: AbortSignal;
  readonly span?: ConsumerSpan;
  /** For a delivery from a spill lane. */
  readonly turn?: LaneTurn;
  /** Called when the delivery is given up unsettled. */
  readonly interrupted?: (tag: DeliveryTag, hadLease: boolean) => void;
}

/** What the path of a delivery needs, by its steps. */
export interface DeliveryContext extends Pick<Admission, 'slots' | 'waitingRoom' | 'leasedGates'> {
  readonly settings: ConsumerSettings;
  readonly waitForRedis: WaitForRedis;
  readonly payloads: TaskPayloads;
  readonly lists: ListWriter;
  readonly runs: RunContext;
  readonly settlement: Settlement;
  /** A task runs now. @returns to be called when it does not any more */
  begins(): () => void;
  readonly callbacks: Callbacks;
  readonly conversationRuns: ConversationRuns;
  /** An execution has a result. @param startedAt ms of the monotonic clock */
  ran(result: RunResult, startedAt: number): void;
}

/**
 * The path of a delivery: decode it, acquire the lease of its task, pass the gates, load payloads, run, settle. Each step
 * returns a closed result, and only settling touches the delivery. `Deliveries` calls this for each message that a session
 * receives.
 *
 * @returns undefined when the message has moved to a spill lane
 * @throws ClosedError when the consumer or its channel ended before an execution began: RabbitMQ delivers the message
 *   again
 */
export async function processDelivery(
  delivery: Delivery,
  channel: DeliveryChannel,
  ctx: DeliveryContext,
): Promise<SettleResult | undefined> {
  const { ack, signal, span, turn } = channel;
  const { slots, waitingRoom, settlement } = ctx;
  const decoded = decode(delivery, ctx.settings);
  if (decoded.kind === 'unreadable') {
    return await settlement.deadLetterUnrecorded(delivery, decoded, ack);
  }
  const { task } = decoded;
  const ticket = new Ticket(task, slots.slotOf(task, signal), signal, turn);
  let hadLease = false;
  try {
    for (let isNew = true; ; isNew = false) {
      const entered = await waitingRoom.enter(ticket, span, isNew);
      if (entered.kind === 'spill') {
        await settlement.moveTo(withGroup(task, ticket.group), entered.lane, ack);
        return undefined;
      }
      if (entered.kind === 'requeue') {
        return await settlement.requeueLater(withGroup(task, ticket.group), entered.delayMs, ack);
      }
      hadLease = true;
      const result =
        entered.kind === 'acquired'
          ? await processLeased({ task, ...entered }, ticket, channel, ctx)
          : await settlement.settleWithoutRun(task, entered, ack);
      // Undefined: the lease was lost meanwhile. The task's state, read again, decides what becomes of this delivery.
      if (result) return result;
      ticket.endPermits();
    }
  } catch (error) {
    channel.interrupted?.(delivery.tag, hadLease);
    throw error;
  } finally {
    ticket.close();
  }
}

/** Everything that happens under a lease. The lease is renewed until the delivery is settled. */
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
    // Register callback recipients before the task can settle, and before the run starts: Fan Out and Hand Off transfer
    // them to another task.
    await ctx.callbacks.expect(task, signal);
    const refusal = await passGates(ctx.leasedGates, ticket, lease);
    if (refusal?.kind === 'requeue') {
      await ctx.waitForRedis(() => leasedRun.release(refusal.delayMs), signal);
      const requeued = withGroup({ ...task, seenBefore: true }, ticket.group);
      return await settlement.requeueLater(requeued, refusal.delayMs, ack);
    }
    if (refusal) return await settlement.settle(leased, refusal, ack);
    ticket.turn?.runs();

    const loaded = await ctx.payloads.load(task, signal);
    if (loaded.kind === 'not_loaded') {
      return await settlement.settle(leased, { kind: 'dead_lettered', cause: loaded }, ack);
    }
    ctx.lists.loaded(task, loaded);

    const startedAt = performance.now();
    const run = leasedRun.start(loaded);
    over = run.over;
    for (const permit of ticket.permits) permit.started?.(run);
    ticket.permits.push({ end: ctx.begins() });
    const result = await run.result;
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
      // If Redis lost its data now, a renewal would write the lease of a task that has ended.
      recorded: () => leasedRun.stopRenewing(),
      over: () => run.over,
    });
  } catch (error) {
    if (error instanceof ClosedError) await leasedRun.release(0).catch(() => undefined);
    throw error;
  } finally {
    leasedRun.stopRenewing();
    // A delivery that has lost its lease gets here before its execution is over.
    void Promise.resolve(over).then(() => ctx.conversationRuns.vacate(lease));
  }
}
