import type { Callbacks } from '../callbacks/callbacks';
import type { ConversationRuns } from '../conversations/runs';
import { ClosedError } from '../core/retryWhileUnavailable';
import type { ConsumerSettings } from '../domain/settings';
import { currentTime } from '../core/time';
import type { SettleResult, Task } from '../domain/task';
import type { GroupProgress } from '../groups/progress';
import { conversationHeaderOf } from '../messages/conversation';
import { decode } from '../messages/decode';
import type { Ack, Delivery } from '../domain/message';
import type { RunResult } from '../domain/outcome';
import type { RateLimitedCall } from '../rateLimiter/waitForCapacity';
import type { ConsumerSpan } from '../telemetry/consumerSpan';
import type { Slot } from './admission/waitQueues';
import type { EndTrial, OutageGate } from './admission/outageGate';
import type { TaskPayloads } from '../payloads/taskPayloads';
import type { RateLimitGate } from './admission/rateLimitGate';
import { deadLetter, type NextState } from './settlement/retryPolicy';
import { LeasedRun, type Run, type RunContext } from './runs';
import type { LeasedTask, Settlement } from './settlement/settle';
import type { WaitForRedis } from '../redis/client';
import type { TenantSlot } from './admission/tenantLimits';
import { holdTimeLeft, REQUEUE_DELAY_MS, type WaitingRoom } from './admission/waitingRoom';

/** The channel on which a delivery came. `signal` aborts when the channel ends or the consumer closes. */
export interface DeliveryChannel {
  readonly ack: Ack;
  readonly signal: AbortSignal;
  readonly span?: ConsumerSpan;
}

/** What the path of a delivery needs, by its steps. */
export interface DeliveryContext {
  readonly settings: ConsumerSettings;
  readonly waitForRedis: WaitForRedis;
  readonly waitingRoom: WaitingRoom;
  readonly outageGate: OutageGate;
  /** Undefined when the consumer has no rate limit. */
  readonly rateLimitGate: RateLimitGate | undefined;
  readonly groupProgress: GroupProgress;
  readonly payloads: TaskPayloads;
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
 * The path of a delivery: decode it, enter with the lease of its task, be admitted, load payloads, run, settle. Each
 * step returns a closed result, and only settling touches the delivery. `Deliveries` calls this for each message that a
 * session receives.
 *
 * @throws ClosedError when the consumer or its channel ended before an execution began: RabbitMQ delivers the message
 *   again
 */
export async function processDelivery(
  delivery: Delivery,
  channel: DeliveryChannel,
  ctx: DeliveryContext,
): Promise<SettleResult> {
  const { waitingRoom, settlement } = ctx;
  const decoded = decode(delivery, ctx.settings);
  if (decoded.kind === 'unreadable') {
    return await settlement.deadLetterUnrecorded(delivery, decoded, channel.ack);
  }
  const { task } = decoded;
  const slot = waitingRoom.slotOf(task, channel.signal);
  try {
    // Without a lane more runs are delivered than may start. If each took its lease, a crash would count for all of them.
    const isConversation = conversationHeaderOf(delivery) !== '' && !('enter' in slot);
    const until = performance.now() + ctx.settings.taskTimeoutMs / 2;
    if (isConversation && !(await slot.take(until))) {
      return await settlement.requeueLater(task, REQUEUE_DELAY_MS, channel.ack);
    }
    for (let isNew = true; ; isNew = false) {
      const entered = await waitingRoom.enter(task, slot, channel, isNew);
      const result =
        entered.kind === 'acquired'
          ? await processLeased({ task, ...entered }, slot, channel, ctx)
          : await settlement.settleWithoutRun(task, entered, channel.ack);
      // Undefined: the lease was lost meanwhile. The task's state, read again, decides what becomes of this delivery.
      if (result) return result;
    }
  } finally {
    slot.free();
  }
}

/** Everything that happens under a lease. The lease is renewed until the delivery is settled. */
async function processLeased(
  leased: LeasedTask,
  slot: Slot | TenantSlot,
  { ack, signal, span }: DeliveryChannel,
  ctx: DeliveryContext,
): Promise<SettleResult | undefined> {
  const { task } = leased;
  const { settlement } = ctx;
  const leasedRun = new LeasedRun(leased, ctx.runs);
  const held: Held = {};
  try {
    // Register callback recipients before the task can settle, and before the run starts: Fan Out and Hand Off transfer
    // them to another task.
    await ctx.callbacks.expect(task, signal);
    const refused = await admit(leased, slot, signal, ctx, held);
    if (refused?.kind === 'not_yet') {
      // No attempt is used up: the task did not fail.
      await ctx.waitForRedis(() => leasedRun.release(refused.ms), signal);
      return await settlement.requeueLater({ ...task, seenBefore: true }, refused.ms, ack);
    }
    if (refused) return await settlement.settle(leased, refused, ack);

    const loaded = await ctx.payloads.load(task, signal);
    if (loaded.kind === 'not_loaded') {
      return await settlement.settle(leased, { kind: 'dead_lettered', cause: loaded }, ack);
    }

    const startedAt = performance.now();
    if ('begin' in slot) slot.begin();
    const run = leasedRun.start(loaded);
    held.over = run.over;
    held.endRun = ctx.begins();
    const { reservation } = held;
    held.reservation = undefined;
    if (reservation) void endReservation(reservation, run);
    const result = await run.result;
    if (await ctx.conversationRuns.withdraw(leased.lease, result)) {
      leasedRun.stopRenewing();
      await run.over;
      return undefined;
    }
    held.endTrial?.(result);
    held.endTrial = undefined;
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
    held.endTrial?.();
    held.endRun?.();
    void held.reservation?.notSent();
    // A delivery that has lost its lease gets here before its execution is over.
    void Promise.resolve(held.over).then(() => ctx.conversationRuns.vacate(leased.lease));
  }
}

/** What a task was granted, and gives back if it does not run after all. */
interface Held {
  /** Resolves when its execution is over. */
  over?: Promise<void>;
  endRun?(): void;
  endTrial?: EndTrial | undefined;
  reservation?: RateLimitedCall | undefined;
}

/** The task returns to its queue for so many ms. */
interface NotYet {
  readonly kind: 'not_yet';
  readonly ms: number;
}

/**
 * Waits for a slot, for the end of an outage and for the rate limit.
 *
 * @param held gets what was granted
 * @returns undefined when the task may run
 */
async function admit(
  { task, lease }: LeasedTask,
  slot: Slot,
  signal: AbortSignal,
  { settings, outageGate, groupProgress, rateLimitGate }: DeliveryContext,
  held: Held,
): Promise<NextState | NotYet | undefined> {
  // RabbitMQ delivers more than may run while others wait for their keys.
  const hasSlot = await slot.take(performance.now() + settings.taskTimeoutMs / 2);
  if (hasSlot) held.endTrial = await outageGate.enter(task, signal);
  if (!held.endTrial) return { kind: 'not_yet', ms: REQUEUE_DELAY_MS };
  const unwanted = await endIfUnwanted(task, signal, groupProgress);
  if (unwanted || !rateLimitGate) return unwanted;

  const maxMs = Math.max(0, holdTimeLeft(task, settings.holdMs));
  const acquired = await rateLimitGate.acquire(task, lease, maxMs, signal);
  if (acquired.kind === 'never') return deadLetter('exceeds_rate_limit', acquired.message);
  if (acquired.kind === 'not_yet') return acquired;
  held.reservation = acquired.reservation;
  return await endIfUnwanted(task, signal, groupProgress);
}

/** How a task ends that must not run any more: its deadline passed, or its group was stopped. Undefined: it may run. */
async function endIfUnwanted(
  { child, deadline }: Task,
  signal: AbortSignal,
  groupProgress: GroupProgress,
): Promise<NextState | undefined> {
  if (deadline !== undefined && deadline <= currentTime()) {
    const time = new Date(deadline).toISOString();
    return deadLetter('deadline_exceeded', `the deadline ${time} passed before an execution began`);
  }
  return child && (await groupProgress.isStopped(child, signal)) ? { kind: 'canceled' } : undefined;
}

/**
 * Ends a reservation with its execution. A 429 of the execution does not block the rate limit: it may come from any
 * service, and only a Rate-Limited Chat Model knows that it came from the model.
 */
async function endReservation(reservation: RateLimitedCall, run: Run): Promise<void> {
  const result = await run.result.catch(() => undefined);
  await run.over;
  if (!run.begun) return await reservation.notSent();
  const end = result?.kind === 'ended' ? result.end : result;
  await reservation.end({ ok: end?.kind !== 'fail' && end?.kind !== 'failed' });
}
