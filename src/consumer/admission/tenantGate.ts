import { ClosedError } from '../../core/retryWhileUnavailable';
import type { ConsumerSettings } from '../../domain/settings';
import type { Task } from '../../domain/task';
import { isUrgent, keyGroupOf, tenantGroupOf } from '../../messages/backlogGroup';
import type { Backlog, Place } from './backlog';
import { PASS, type Requeue, type Spill, type Verdict } from './gate';
import { type HoldSettings, holdUntil } from './holdTimes';
import type { AcquirePermitResult, TenantPermits } from './tenantPermits';
import type { Ticket } from './ticket';
import { positionOf, type Precedence, Waiter, type WaitQueues } from './waitQueues';

export interface TenantGateOptions {
  readonly settings: HoldSettings & Pick<ConsumerSettings, 'tenantAtOnce'>;
  readonly permits: TenantPermits;
  readonly waitQueues: WaitQueues;
  readonly backlog: Backlog;
}

const REFUSED: AcquirePermitResult = { kind: 'refused', waitMs: 0 };

/**
 * Limits how many tasks of a tenant run concurrently and start per minute. Tasks without a tenant are not limited.
 *
 * A task needs a concurrency slot, and a permit from its tenant's semaphore in Redis. Until it gets both, it waits in
 * an in-process queue for that tenant, holding neither a slot nor a lease. Only the first task in that queue asks
 * Redis.
 */
export class TenantGate {
  /**
   * For each tenant, how many semaphore permits this process holds or is requesting. This count still enforces the
   * concurrency limit locally if Redis loses its data.
   */
  private readonly localPermits = new Map<string, number>();

  constructor(private readonly options: TenantGateOptions) {}

  async enter(ticket: Ticket): Promise<Verdict<Requeue | Spill>> {
    const { task } = ticket;
    if (!task.reference.tenant) return PASS;
    if (ticket.group !== undefined) return await this.waitForPermit(ticket, ticket.group);
    const { backlog, permits } = this.options;
    // Waiting tasks are normally grouped by tenant. A task that has already waited for its idempotency key stays in the
    // key's group instead. From the tenant's group it could be moved to an overflow queue, and later tasks with the
    // same key could then overtake it.
    const keyGroup = keyGroupOf(task);
    const group = ticket.waitedIn === keyGroup ? keyGroup : tenantGroupOf(task);
    ticket.group = group;
    const lane = backlog.laneAhead(ticket, group);
    if (!lane) return await this.waitForPermit(ticket, group);
    permits.recordWait(task);
    return await backlog.follow(ticket, group, lane);
  }

  private async waitForPermit(ticket: Ticket, group: string): Promise<Verdict<Requeue | Spill>> {
    const { settings, permits, waitQueues, backlog } = this.options;
    const { task, signal } = ticket;
    const name = permits.nameOf(task);
    const position = positionOf(ticket.rank, task, precedenceOf(task));
    const until = holdUntil('tenant', task, settings);
    let waiter: Waiter | undefined;
    let place: Place | undefined;
    let notBefore = 0;
    try {
      for (;;) {
        if (performance.now() >= notBefore) {
          const isNext = () => !waitQueues.isBehind(name, position, waiter);
          // Request a permit only if this task is first in line for its tenant. Any other task must join the tenant's
          // wait queue without an `await`, or later deliveries could overtake it.
          const result =
            isNext() && this.hasLocalRoom(name)
              ? await this.request(ticket, name, (waiter?.position ?? position).rank, isNext)
              : REFUSED;
          if (result.kind === 'granted') return { kind: 'pass', permit: result.permit };
          notBefore = result.waitMs > 0 ? performance.now() + result.waitMs : 0;
        }
        if (!waiter) permits.recordWait(task);
        if (performance.now() >= until) return backlog.renew(ticket);
        if (!waiter) {
          waiter = waitQueues.join(name, new Waiter(position));
          waiter.until = until;
          if (!ticket.isWaiting) place = backlog.add(ticket, group, waiter);
          // Setting `waitsFor` to `lease` keeps this task out of the overflow queue. The task may be a retry, and later
          // tasks with the same idempotency key may be waiting for it. In the overflow queue, it would be stuck behind
          // them.
          if (place && group === keyGroupOf(task)) place.waitsFor = 'lease';
        }
        ticket.slot.free();
        ticket.waitsFor = 'tenant';
        await waiter.woken(notBefore);
        if (signal.aborted) throw new ClosedError('closed');
        if (place?.eviction) return place.eviction;
      }
    } finally {
      if (waiter) waitQueues.leave(name, waiter);
      place?.leave();
    }
  }

  private hasLocalRoom(name: string): boolean {
    return (this.localPermits.get(name) ?? 0) < (this.options.settings.tenantAtOnce || Infinity);
  }

  /**
   * Acquires a concurrency slot, then requests a permit from the tenant's semaphore. In the opposite order, a task that
   * is still waiting for a slot would tie up a permit that another process could use.
   */
  private async request(
    { task, slot, signal }: Ticket,
    name: string,
    rank: number,
    isNext: () => boolean,
  ): Promise<AcquirePermitResult> {
    const { permits, waitQueues } = this.options;
    const counted = () => waitQueues.wake(name);
    const released = () => {
      this.countLocal(name, -1);
      waitQueues.wake(name);
    };
    let result = REFUSED;
    this.countLocal(name, 1);
    try {
      if ((await slot.take()) && isNext()) {
        result = await permits.acquire(task, rank, signal, { released, counted });
      }
      return result;
    } finally {
      if (result.kind === 'refused') this.countLocal(name, -1);
    }
  }

  private countLocal(name: string, change: number): void {
    const count = (this.localPermits.get(name) ?? 0) + change;
    if (count > 0) this.localPermits.set(name, count);
    else this.localPermits.delete(name);
  }
}

/**
 * Returns a task's priority among its tenant's waiting tasks. A redelivered task goes first, because its execution may
 * still be running on a worker after the trigger crashed. Starting another task instead would exceed the tenant's
 * concurrency limit.
 */
function precedenceOf(task: Task): Precedence {
  if (task.delivery.redelivered) return 'redelivered';
  return isUrgent(task) ? 'urgent' : 'normal';
}
