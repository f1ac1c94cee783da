import type { GroupMembership } from '../../../base/domain/groups';
import type { Task } from '../../../base/domain/task';
import { memoryBacklogOf } from '../../../base/messages/backlogKey';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import { reserveMemory } from '../../../base/redis/memory';
import { waitsForMemory } from '../../groups/memoryWait';
import { noteIncident } from '../../queues/incidents';
import type { Requeue } from './exits';
import { type GateVerdict, PASS } from './gate';
import { RENEWAL } from './holdTimes';
import type { Limit, PermitReply, PermitRequest } from './limit';
import type { Demand } from './scheduler/entry';
import type { Ticket } from './ticket';
import { hasBegun } from './wantedGate';

export interface MemoryGateOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly waitForRedis: WaitForRedis;
}

/** How often the first task in line asks again. */
const POLL_MS = 2000;

/** Makes unstarted children wait while Redis is too full for their results. `groups/memoryWait.ts` has the rule. */
export class MemoryGate implements Limit {
  /** The groups whose last child had to wait. The children of other groups need no permit. */
  private readonly waiting = new Set<string>();

  constructor(private readonly options: MemoryGateOptions) {}

  demandOf(task: Task): Demand | undefined {
    if (!task.child || !this.waiting.has(task.child.group) || hasBegun(task)) return undefined;
    // A redelivery may have an outcome to settle, which needs the lease.
    if (task.delivery.redelivered) return undefined;
    const backlogKey = memoryBacklogOf(task);
    return {
      wait: 'memory',
      line: backlogKey,
      backlogKey,
      atOnce: Infinity,
      takesSlot: false,
      hasOwnBacklog: true,
    };
  }

  async acquire(ticket: Ticket, { ended }: PermitRequest): Promise<PermitReply> {
    if (await this.mustWait(ticket)) return { kind: 'refused', waitMs: POLL_MS };
    return { kind: 'granted', permit: { end: ended } };
  }

  /** The gate for a leased task. It finds that Redis has filled up, and returns the task to wait in line. */
  confirm(ticket: Ticket): GateVerdict<Requeue> | Promise<GateVerdict<Requeue>> {
    const { task } = ticket;
    if (!task.child || hasBegun(task)) return PASS;
    return this.mustWait(ticket).then((waits) => {
      if (waits) ticket.backlogKey = memoryBacklogOf(task);
      return waits ? RENEWAL : PASS;
    });
  }

  private async mustWait({ task, signal }: Ticket): Promise<boolean> {
    const { redis, queueId, waitForRedis } = this.options;
    const child = task.child as GroupMembership;
    const ask = async () =>
      (await reserveMemory(redis, 0)).kind === 'full' && (await waitsForMemory(redis, child));
    if (!(await waitForRedis(ask, signal))) {
      this.waiting.delete(child.group);
      return false;
    }
    this.waiting.add(child.group);
    await noteIncident(redis, queueId, 'memory_wait');
    return true;
  }
}
