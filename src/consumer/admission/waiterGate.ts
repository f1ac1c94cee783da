import type { Job } from '../../core/jobs';
import { ClosedError } from '../../core/retryWhileUnavailable';
import { ancestorsOfChild, nameInSwarm } from '../../costs/swarms';
import { healthSignalOf } from '../../domain/failures';
import type { Task } from '../../domain/task';
import type { Holder } from '../../groups/slotDeadlock';
import { RENEW_WAITER_MS, Waiters } from '../../groups/waiters';
import { keyGroupOf, parentGroupOf } from '../../messages/backlogGroup';
import type { RedisClient, WaitForRedis } from '../../redis/client';
import type { Backlog, Place } from './backlog';
import { PASS, type Requeue, type Spill, type Verdict } from './gate';
import { type HoldSettings, holdUntil } from './holdTimes';
import type { Permit, Ticket } from './ticket';
import { positionOf, Waiter, type WaitQueues } from './waitQueues';

export interface WaiterGateOptions {
  readonly settings: HoldSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  /** ID of the n8n installation. */
  readonly instance: string;
  readonly waitForRedis: WaitForRedis;
  readonly waitQueues: WaitQueues;
  readonly backlog: Backlog;
}

/** How often the first task in line asks Redis for a slot. */
const POLL_MS = 500;
/** The gate opens again when this many tasks in a row have run without waiting in place. */
const OPENS_AFTER = 10;

const depthOf = ({ child }: Task): number => child?.depth ?? 0;

/**
 * Starts tasks that are likely to wait in place only when an n8n slot is reserved for their wait. Otherwise a backlog of
 * parents would run their first nodes again and again, only to be postponed each time.
 *
 * The gate is open until a task is postponed for lack of a slot. It then applies to the tasks at the same depth of a
 * swarm. Deeper tasks pass, because they may be the children that the waiters need. A task waits in the `Backlog`,
 * holding neither a slot of the trigger nor a lease, so those children can overtake it in the same queue.
 */
export class WaiterGate {
  private readonly waiters: Waiters;
  /** For each depth to which the gate applies, how many more tasks must run without waiting before it opens. */
  private readonly closed = new Map<number, number>();
  private readonly reserved = new Map<Ticket, Holder>();

  constructor(private readonly options: WaiterGateOptions) {
    this.waiters = new Waiters((operation) => operation(options.redis), options.instance);
  }

  /** Closes the gate for tasks at this task's depth. Called when the task is postponed for lack of an n8n slot. */
  postponed(task: Task): void {
    this.closed.set(depthOf(task), OPENS_AFTER);
  }

  /** Renews the reservations. */
  job(): Job {
    return {
      everyMs: RENEW_WAITER_MS,
      isQuiet: true,
      run: async () => {
        // A task that waits for its tenant loses its reservation, or one tenant's limit would stall all other tenants.
        const renewals = [...this.reserved].map(([ticket, holder]) =>
          ticket.waitsFor === 'tenant' ? this.release(ticket) : this.waiters.renew({ holder }),
        );
        await Promise.all(renewals);
      },
    };
  }

  enter(ticket: Ticket): Verdict<Requeue | Spill> | Promise<Verdict<Requeue | Spill>> {
    const { backlog, waitQueues } = this.options;
    const { task, waitedIn } = ticket;
    const own = parentGroupOf(task);
    // As in `TenantGate`, a task that has waited for its key stays in the key's group, so that it keeps its order.
    const group = ticket.group ?? (waitedIn === keyGroupOf(task) ? waitedIn : own);
    // Even an open gate lets no task overtake those that it still holds: they may have the same key.
    const lane = ticket.group === undefined && group === own && backlog.laneAhead(ticket, own);
    if (lane) return backlog.follow(ticket, own, lane);
    // Keep the task in this group at the later gates too, or it could move between two overflow queues forever.
    if (waitedIn === own) ticket.group = group;
    if (!this.closed.has(depthOf(task)) && !waitQueues.has(own)) return PASS;
    return this.waitForSlot(ticket, own, group);
  }

  private async waitForSlot(
    ticket: Ticket,
    name: string,
    group: string,
  ): Promise<Verdict<Requeue | Spill>> {
    const { settings, waitQueues, backlog } = this.options;
    const { task, signal } = ticket;
    const position = positionOf(ticket.rank, task);
    const waiter = waitQueues.join(name, new Waiter(position));
    waiter.until = holdUntil('n8n_slot', task, settings);
    let place: Place | undefined;
    try {
      for (;;) {
        const isNext = !waitQueues.isBehind(name, position, waiter);
        if (isNext && !this.closed.has(depthOf(task))) return PASS;
        const permit = isNext && (await this.reserve(ticket));
        if (permit) return { kind: 'pass', permit };
        if (performance.now() >= waiter.until) return backlog.renew(ticket);
        if (!ticket.isWaiting) place = backlog.add(ticket, group, waiter);
        if (place && group === keyGroupOf(task)) place.waitsFor = 'lease';
        ticket.slot.free();
        ticket.waitsFor = 'n8n_slot';
        await waiter.woken(isNext ? performance.now() + POLL_MS : 0);
        if (signal.aborted) throw new ClosedError('closed');
        if (place?.eviction) return place.eviction;
      }
    } finally {
      waitQueues.leave(name, waiter);
      place?.leave();
    }
  }

  private async reserve(ticket: Ticket): Promise<Permit | undefined> {
    const { redis, queueId, waitForRedis } = this.options;
    const { task, signal } = ticket;
    const holder = await waitForRedis(async () => {
      const ancestors = await ancestorsOfChild(redis, task.child);
      const wanted = { id: nameInSwarm({ queueId, key: task.key }), names: [], ancestors };
      return (await this.waiters.addIfRoom({ holder: wanted })) ? wanted : undefined;
    }, signal);
    if (!holder) return undefined;
    this.reserved.set(ticket, holder);
    let isHealthy = false;
    return {
      ran: (result) => void (isHealthy = healthSignalOf(result) === 'available'),
      end: () =>
        void this.release(ticket).then((wasUnused) => {
          if (isHealthy && wasUnused !== undefined) this.count(depthOf(task), wasUnused);
        }),
    };
  }

  /** @returns whether no execution took over the reservation, or undefined if that is unknown */
  private async release(ticket: Ticket): Promise<boolean | undefined> {
    const holder = this.reserved.get(ticket);
    this.reserved.delete(ticket);
    // Ignore failures: a reservation that cannot be removed expires on its own.
    return holder && (await this.waiters.remove(holder.id).catch(() => undefined));
  }

  private count(depth: number, wasUnused: boolean): void {
    const left = wasUnused ? (this.closed.get(depth) ?? 0) - 1 : OPENS_AFTER;
    if (left > 0) this.closed.set(depth, left);
    else this.closed.delete(depth);
  }
}
