import type { ConsumerSettings } from '../../domain/settings';
import type { AcquireLeaseResult, Task, WithoutRun } from '../../domain/task';
import type { EmitEvent } from '../../domain/events';
import type { RedisClient, WaitForRedis } from '../../redis/client';
import type { ConsumerSpan } from '../../telemetry/consumerSpan';
import type { QueueCounters } from '../../queues/counters';
import type { TaskLeases } from '../../tasks/leases';
import { WaitQueues, memoryOf, type Waiter, type Slot, Slots } from './waitQueues';
import { TenantLimits, type TenantSlot } from './tenantLimits';

export interface WaitingRoomOptions {
  readonly settings: ConsumerSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly taskLeases: TaskLeases;
  readonly queueCounters: QueueCounters;
  readonly waitForRedis: WaitForRedis;
  readonly onUnavailable: (error: unknown) => void;
  readonly emit: EmitEvent;
  /** How many tasks may run at a time. */
  prefetch(): number;
}

/** Another process has the task's lease, or an earlier task with the same key has not ended. */
type Waiting = Extract<AcquireLeaseResult, { kind: 'lease_held' | 'waiting_for_key' }>;

/** The lease was acquired, or the delivery is settled without an execution. */
export type Entered = Extract<AcquireLeaseResult, { kind: 'acquired' }> | WithoutRun;

/**
 * How often waiting tasks poll without a notification, ms. Notifications may be lost, and processes of earlier versions
 * send none.
 */
const POLL_INTERVAL_MS = 2000;
/** Delay of a requeued delivery, ms. */
export const REQUEUE_DELAY_MS = 30_000;
/** How much longer than for a lease a task waits for its key or tenant, where it uses no slot; and the longest, ms. */
const KEY_WAIT_FACTOR = 4;
const MAX_KEY_WAIT_MS = 4 * 60_000;
/**
 * The same for a message without an id: if its process dies, only the content tells whether it had its turn. It gets an
 * id when it is requeued.
 */
const MAX_WAIT_WITHOUT_ID_MS = 5000;
/** Delay of a task that has waited there for too long, ms: RabbitMQ delivers it anew. One delay queue has it. */
const RENEWAL_MS = 800;

/** Where the deliveries of a consumer wait for the leases of their tasks, and for their turn to run. */
export class WaitingRoom {
  readonly slots: Slots;
  /** Tasks that wait for others with the same key, or of the same tenant, without a slot. */
  readonly keyQueues = new WaitQueues();
  /** Undefined when tenants have no limits. */
  private readonly tenantLimits: TenantLimits | undefined;
  private readonly stopListening: () => void;
  private readonly pollTimer: NodeJS.Timeout;

  constructor(private readonly options: WaitingRoomOptions) {
    const { redis, queueId, taskLeases, prefetch } = options;
    const { keyQueues } = this;
    const slots = (this.slots = new Slots(prefetch));
    const { tenantAtOnce: atOnce = 0, tenantPerMinute: perMinute = 0 } = options.settings;
    if (atOnce > 0 || perMinute > 0) {
      const { owner } = taskLeases;
      this.tenantLimits = new TenantLimits({
        ...options,
        atOnce,
        perMinute,
        owner,
        waitQueues: keyQueues,
      });
    }
    this.stopListening = redis.listen(redis.keys.changedTasks(queueId), (key) =>
      keyQueues.wake(key),
    );
    this.pollTimer = setInterval(() => {
      // If Redis lost its data, it does not know of the task that has the key.
      keyQueues.wakeDue((key) => taskLeases.find(key) !== undefined);
      slots.wakeAll();
    }, POLL_INTERVAL_MS).unref();
  }

  /** Deliveries may have returned to their queue. */
  wakeAll(): void {
    this.slots.wakeAll();
    this.keyQueues.wakeAll();
  }

  /** The slot of a task, to be given to `enter` and freed at its end. */
  slotOf(task: Task, signal: AbortSignal): Slot | TenantSlot {
    const slot = this.slots.slotOf(task.firstSeen, signal);
    return this.tenantLimits?.slotOf(task, slot, signal) ?? slot;
  }

  stop(): void {
    this.tenantLimits?.stop();
    this.stopListening();
    clearInterval(this.pollTimer);
  }

  /**
   * Waits for the lease of a task.
   *
   * @param isNew false when the delivery had the lease: what replaced its message was published after it came
   * @throws ClosedError when the signal aborts
   */
  async enter(
    task: Task,
    slot: Slot | TenantSlot,
    { signal, span }: { readonly signal: AbortSignal; readonly span?: ConsumerSpan },
    isNew: boolean,
  ): Promise<Entered> {
    const { keyQueues } = this;
    const { taskLeases, settings, queueCounters, emit, waitForRedis, redis, queueId } =
      this.options;
    const waitKey = redis.keys.task(queueId, task.key);
    let waiter: Waiter | undefined;
    try {
      for (;;) {
        if ('enter' in slot) {
          const leftMs = () => holdTimeLeft(task, maxKeyWait(task, settings));
          if (!(await slot.enter(leftMs))) {
            const delayMs = leftMs() > 0 ? REQUEUE_DELAY_MS : RENEWAL_MS;
            return { kind: 'lease_wait_timeout', delayMs };
          }
        }
        const tryToLease = () =>
          taskLeases.acquireLease(task, keyQueues.isBehind(waitKey, task.firstSeen, waiter));
        const found = await waitForRedis(tryToLease, signal);
        const result = isNew ? found : asKnownDuplicate(found);
        if (result.kind !== 'lease_held' && result.kind !== 'waiting_for_key') {
          span?.acquired(task, result);
          queueCounters.acquired(task, result);
          if (result.kind === 'acquired' && result.crashes > 0) {
            emit('lease_expired', { key: task.key, crashes: result.crashes });
          }
          return result;
        }
        const { askAgainMs } = result;
        emit('waiting_for_lease', { key: task.key, askAgainMs });
        const leftMs = holdTimeLeft(task, maxLeaseWait(task, result, settings));
        const needsKey = result.kind === 'waiting_for_key';
        if (leftMs <= 0 || (needsKey && !waiter && keyQueues.isFull)) {
          const delayMs = needsKey && waiter ? RENEWAL_MS : REQUEUE_DELAY_MS;
          return { kind: 'lease_wait_timeout', delayMs };
        }
        // Hold a slot while another process runs the task. If this process runs it, that run already holds one.
        const usesSlot = !needsKey && !taskLeases.find(task.key);
        if (usesSlot) await slot.take();
        else slot.free();
        waiter ??= keyQueues.join(waitKey, {
          key: task.key,
          // If the lease holder dies, a redelivery of its task must go before other tasks with the same key.
          rank: needsKey ? task.firstSeen : -Infinity,
          bytes: memoryOf(task.delivery),
          hasSlot: usesSlot,
        });
        waiter.until = performance.now() + leftMs;
        await waiter.woken();
      }
    } finally {
      if (waiter) keyQueues.leave(waitKey, waiter);
    }
  }
}

function asKnownDuplicate(found: AcquireLeaseResult): AcquireLeaseResult {
  if (found.kind === 'superseded') return { kind: 'duplicate', state: found.state };
  if (found.kind === 'dead_letter_published') return { kind: 'duplicate', state: 'dead_lettered' };
  return found;
}

function maxLeaseWait(task: Task, result: Waiting, settings: ConsumerSettings): number {
  if (result.kind === 'waiting_for_key') return maxKeyWait(task, settings);
  // An execution that runs in another process uses a slot as one of this process does, and its end should be settled at
  // once.
  return result.running ? settings.taskTimeoutMs : settings.holdMs;
}

function maxKeyWait({ messageId, seenBefore }: Task, { holdMs }: ConsumerSettings): number {
  return messageId === '' && !seenBefore
    ? Math.min(holdMs, MAX_WAIT_WITHOUT_ID_MS)
    : Math.min(KEY_WAIT_FACTOR * holdMs, MAX_KEY_WAIT_MS);
}

/** What is left of the time that a delivery may wait here before it runs, ms; 0 or less when it is over. */
export function holdTimeLeft({ arrivedAt }: Task, maxMs: number): number {
  return maxMs - (performance.now() - arrivedAt);
}
