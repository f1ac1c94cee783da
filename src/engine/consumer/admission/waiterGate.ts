import type { Job } from '../../../base/core/jobs';
import type { Task } from '../../../base/domain/task';
import { healthSignalOf } from '../../../base/failures/classify';
import { parentBacklogOf } from '../../../base/messages/backlogKey';
import { type RedisClient, type WaitForRedis, withClient } from '../../../base/redis/client';
import { ancestorsOfChild, nameInSwarm } from '../../../llm/spending/swarmLedger';
import type { Holder } from '../../groups/slotDeadlock';
import { RENEW_WAITER_MS, Waiters } from '../../groups/waiters';
import type { Limit, PermitReply, PermitRequest } from './limit';
import type { Demand } from './scheduler/entry';
import type { Permit, Ticket } from './ticket';

export interface WaiterGateOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  /** ID of the n8n installation. */
  readonly instance: string;
  readonly waitForRedis: WaitForRedis;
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
 * swarm. Deeper tasks pass, because they may be the children that the waiters need. A task waits in the backlog,
 * holding neither a slot of the trigger nor a lease, so those children can overtake it in the same queue.
 */
export class WaiterGate implements Limit {
  private readonly waiters: Waiters;
  /** For each depth to which the gate applies, how many more tasks must run without waiting before it opens. */
  private readonly gatedDepths = new Map<number, number>();
  private readonly reserved = new Map<Ticket, Holder>();

  constructor(private readonly options: WaiterGateOptions) {
    this.waiters = new Waiters(withClient(options.redis), options.instance);
  }

  /** Closes the gate for tasks at this task's depth. Called when the task is postponed for lack of an n8n slot. */
  postponed(task: Task): void {
    this.gatedDepths.set(depthOf(task), OPENS_AFTER);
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

  demandOf(task: Task): Demand {
    const backlogKey = parentBacklogOf(task);
    const isLifted = () => !this.gatedDepths.has(depthOf(task));
    return {
      wait: 'n8n_slot',
      line: backlogKey,
      backlogKey,
      atOnce: Infinity,
      takesSlot: false,
      isLifted,
    };
  }

  async acquire(ticket: Ticket, { ended }: PermitRequest): Promise<PermitReply> {
    const { redis, queueId, waitForRedis } = this.options;
    const { task, signal } = ticket;
    if (!this.gatedDepths.has(depthOf(task))) return { kind: 'granted', permit: { end: ended } };
    const holder = await waitForRedis(async () => {
      const ancestors = await ancestorsOfChild(redis, task.child);
      const wanted = { id: nameInSwarm({ queueId, key: task.key }), names: [], ancestors };
      return (await this.waiters.addIfRoom({ holder: wanted })) ? wanted : undefined;
    }, signal);
    if (!holder) return { kind: 'refused', waitMs: POLL_MS };
    this.reserved.set(ticket, holder);
    let isHealthy = false;
    const permit: Permit = {
      ran: (result) => void (isHealthy = healthSignalOf(result) === 'available'),
      end: () =>
        void this.release(ticket).then((wasUnused) => {
          if (isHealthy && wasUnused !== undefined) this.count(depthOf(task), wasUnused);
          ended();
        }),
    };
    return { kind: 'granted', permit };
  }

  /** @returns whether no execution took over the reservation, or undefined if that is unknown */
  private async release(ticket: Ticket): Promise<boolean | undefined> {
    const holder = this.reserved.get(ticket);
    this.reserved.delete(ticket);
    // Ignore failures: a reservation that cannot be removed expires on its own.
    return holder && (await this.waiters.remove(holder.id).catch(() => undefined));
  }

  private count(depth: number, wasUnused: boolean): void {
    const left = wasUnused ? (this.gatedDepths.get(depth) ?? 0) - 1 : OPENS_AFTER;
    if (left > 0) this.gatedDepths.set(depth, left);
    else this.gatedDepths.delete(depth);
  }
}
