import { sha256 } from '../../../base/core/sha256';
import { type Delivery, URGENT_IN_TURN } from '../../../base/domain/message';
import { MAX_REFERENCE_BYTES } from '../../../base/domain/names';
import { Alarm } from '../../../base/core/alarm';
import type { ConsumerSettings } from '../../../base/domain/settings';
import { isObject } from '../../../base/core/json';
import { textIn } from '../../../base/core/values/text';
import { normalize } from '../../../base/domain/taskBody';
import type { Task } from '../../../base/domain/task';
import { isUrgent } from '../../../base/messages/backlogKey';
import { tenantOf } from '../../../base/messages/decode';

/*
 * Fair queuing between tenants. `TenantRouter` distributes incoming tasks over several RabbitMQ queues, the fair
 * queues, by a hash of the tenant. Whenever a concurrency slot is free, `FairQueuePoller` pulls one task from the fair
 * queue that a `FairQueueScheduler` picks. A fair queue is identified by the index `n` of its lane, `<queue>.lane.<n>`.
 */

/** Decides which fair queue (one of the queues that tenants are spread over) to read next. Indexes start at 0. */
export interface FairQueueScheduler {
  readonly fairQueues: number;
  /** Returns the index of the fair queue to take the next task from, or undefined if all fair queues are empty. */
  next(hasWork: (fairQueue: number) => boolean): number | undefined;
  /**
   * Deducts a dequeued task's cost from its fair queue's credit. `cost` is positive, and already divided by tenant
   * weight.
   */
  charge(fairQueue: number, cost: number): void;
  /** Discards the unused credit of an empty fair queue, so that an idle queue cannot save credit for later. */
  emptied(fairQueue: number): void;
}

/**
 * Shares capacity equally between the non-empty fair queues, measured by task cost rather than by number of tasks.
 *
 * Each round adds `quantum` to the balance of every non-empty queue. A queue is served until its balance is spent. A
 * negative balance carries over to the next round. Unused capacity goes to the other queues immediately.
 *
 * This algorithm is called surplus round robin. Unlike deficit round robin, it does not need to know a task's cost
 * before dequeuing the task.
 */
export class WeightedRoundRobin implements FairQueueScheduler {
  private readonly balances: number[];
  private current = 0;

  /** @param quantum cost of a typical task, above 0 */
  constructor(
    readonly fairQueues: number,
    private readonly quantum: number,
  ) {
    this.balances = Array.from({ length: fairQueues }, () => 0);
  }

  next(hasWork: (fairQueue: number) => boolean): number | undefined {
    const ready = this.balances.map((_balance, fairQueue) => fairQueue).filter(hasWork);
    if (ready.length === 0) return undefined;
    const highest = Math.max(...ready.map((fairQueue) => this.balance(fairQueue)));
    if (highest <= 0) {
      for (const fairQueue of ready)
        this.balances[fairQueue] = this.balance(fairQueue) - highest + this.quantum;
    }
    const length = this.balances.length;
    for (let step = 0; step < length; step += 1) {
      const fairQueue = (this.current + step) % length;
      if (!hasWork(fairQueue) || this.balance(fairQueue) <= 0) continue;
      this.current = fairQueue;
      return fairQueue;
    }
    return undefined;
  }

  charge(fairQueue: number, cost: number): void {
    this.balances[fairQueue] = this.balance(fairQueue) - cost;
    if (this.balance(fairQueue) <= 0) this.current = (fairQueue + 1) % this.balances.length;
  }

  emptied(fairQueue: number): void {
    this.balances[fairQueue] = Math.min(0, this.balance(fairQueue));
  }

  private balance(fairQueue: number): number {
    return this.balances[fairQueue] ?? 0;
  }
}

/**
 * Schedules two equally large sets of fair queues: a set for normal tasks, numbered first, and a set for urgent tasks.
 * Each set has its own scheduler. Urgent tasks go first, but one normal task is served after every `URGENT_IN_TURN`
 * urgent tasks.
 */
export class PriorityScheduler implements FairQueueScheduler {
  readonly fairQueues: number;
  private inTurn = 0;

  constructor(
    private readonly normal: FairQueueScheduler,
    private readonly urgent: FairQueueScheduler,
  ) {
    this.fairQueues = normal.fairQueues + urgent.fairQueues;
  }

  next(hasWork: (fairQueue: number) => boolean): number | undefined {
    const { fairQueues: first } = this.normal;
    const normal = this.normal.next(hasWork);
    const urgent = this.urgent.next((fairQueue) => hasWork(fairQueue + first));
    if (urgent === undefined) return normal;
    return normal !== undefined && this.inTurn >= URGENT_IN_TURN ? normal : urgent + first;
  }

  charge(fairQueue: number, cost: number): void {
    const [scheduler, own] = this.of(fairQueue);
    this.inTurn = scheduler === this.urgent ? this.inTurn + 1 : 0;
    scheduler.charge(own, cost);
  }

  emptied(fairQueue: number): void {
    const [scheduler, own] = this.of(fairQueue);
    scheduler.emptied(own);
  }

  private of(fairQueue: number): [FairQueueScheduler, number] {
    const { fairQueues: first } = this.normal;
    return fairQueue < first ? [this.normal, fairQueue] : [this.urgent, fairQueue - first];
  }
}

export type TenantRouterSettings = Pick<ConsumerSettings, 'lanes' | 'priorities'>;

/** How a queue's tasks are distributed over fair queues, which separate tenants and, before RabbitMQ 4, priorities. */
export interface TenantRouter {
  /** Number of fair queues, including any for urgent tasks. 0 if tasks are not distributed by tenant or priority. */
  readonly fairQueues: number;
  /** Returns the zero-based index of the fair queue that a task belongs in. */
  fairQueueOf(task: Task): number;
  /** Creates a scheduler that picks which fair queue to read next. `quantum` is the cost of a typical task. */
  scheduler(quantum: number): FairQueueScheduler;
}

/**
 * Returns a router that assigns each task to a fair queue by a hash of its tenant. Quorum queues have no priorities
 * before RabbitMQ 4, so on those versions urgent tasks get a second set of fair queues.
 *
 * @param version the RabbitMQ version
 */
export function tenantRouterFor(
  { lanes: fairQueues, priorities }: TenantRouterSettings,
  version: string,
): TenantRouter {
  const [major = 0] = version.split('.').map(Number);
  const half = Math.max(1, fairQueues);
  if (!priorities || major >= 4) {
    return {
      fairQueues,
      fairQueueOf: ({ reference }) => fairQueueForTenant(reference.tenant, half),
      scheduler: (quantum) => new WeightedRoundRobin(fairQueues, quantum),
    };
  }
  return {
    fairQueues: maxFairQueues({ lanes: fairQueues, priorities }),
    fairQueueOf: (task) =>
      fairQueueForTenant(task.reference.tenant, half) + (isUrgent(task) ? half : 0),
    scheduler: (quantum) =>
      new PriorityScheduler(
        new WeightedRoundRobin(half, quantum),
        new WeightedRoundRobin(half, quantum),
      ),
  };
}

/** Returns the largest number of fair queues that these settings need on any RabbitMQ version. */
export function maxFairQueues({ lanes: fairQueues, priorities }: TenantRouterSettings): number {
  return priorities ? 2 * Math.max(1, fairQueues) : fairQueues;
}

/** Hashes a tenant to the index of a fair queue. All tasks without a tenant use the same fair queue. */
export function fairQueueForTenant(tenant: string | null | undefined, fairQueues: number): number {
  return parseInt(sha256(tenant ?? '').slice(0, 8), 16) % fairQueues;
}

/** A task's scheduling cost, in tokens, when neither its message nor the trigger provides a token estimate. */
const DEFAULT_TOKENS = 1000;
/** Cap on a task's cost. Otherwise one message with a huge token estimate could starve its tenant indefinitely. */
const MAX_TOKENS = 1_000_000;
/** How often an empty fair queue is polled, because another process may have added tasks to it. */
const CHECK_EMPTY_MS = 1000;

export interface FairQueuePollerOptions {
  readonly router: TenantRouter;
  readonly settings: Pick<ConsumerSettings, 'weights' | 'rateLimit' | 'tenantFrom'>;
  /** Returns the current limit on deliveries in flight. */
  slots(): number;
  /** Fetches the next message from the fair queue with index `fairQueue`, or undefined if that queue is empty. */
  pull(fairQueue: number): Promise<Delivery | undefined>;
  /** Processes a delivery, and resolves when it is settled. Must not reject. */
  take(delivery: Delivery): Promise<void>;
}

/**
 * Pulls one delivery from the fair queues (the queues that tenants are spread over) whenever a concurrency slot is
 * free. Nothing is prefetched, because one tenant's buffered tasks would make the other tenants wait.
 */
export class FairQueuePoller {
  private readonly scheduler: FairQueueScheduler;
  /** For each fair queue that was found empty, when to poll it again (`performance.now()`). */
  private readonly emptyUntil: number[];
  private readonly filledDuringPull = new Set<number>();
  private taken = 0;
  private readonly alarm = new Alarm();

  constructor(private readonly options: FairQueuePollerOptions) {
    const { router } = options;
    this.scheduler = router.scheduler(DEFAULT_TOKENS);
    this.emptyUntil = Array.from({ length: router.fairQueues }, () => 0);
  }

  /**
   * Wakes the poller because fair queue `fairQueue` has a new task or, without `fairQueue`, because more slots are
   * free.
   */
  filled(fairQueue?: number): void {
    if (fairQueue !== undefined) {
      this.emptyUntil[fairQueue] = 0;
      this.filledDuringPull.add(fairQueue);
    }
    this.alarm.wake();
  }

  /** Polls the fair queues until the signal aborts. Rethrows the error from `pull` if the channel closes. */
  async work(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.alarm.wake(), { once: true });
    while (!signal.aborted) {
      if (this.taken >= this.options.slots()) {
        await this.alarm.woken();
        continue;
      }
      const now = performance.now();
      const fairQueue = this.scheduler.next((each) => now >= (this.emptyUntil[each] ?? 0));
      if (fairQueue !== undefined) await this.takeFrom(fairQueue);
      else await this.alarm.woken(Math.min(...this.emptyUntil));
    }
  }

  private async takeFrom(fairQueue: number): Promise<void> {
    const { pull, take, settings } = this.options;
    this.filledDuringPull.clear();
    const delivery = await pull(fairQueue);
    if (!delivery) {
      // If a task reached this fair queue during the pull, do not mark the queue as empty. That would delay the task
      // until the next poll.
      if (this.filledDuringPull.has(fairQueue)) return;
      this.emptyUntil[fairQueue] = performance.now() + CHECK_EMPTY_MS;
      this.scheduler.emptied(fairQueue);
      return;
    }
    this.scheduler.charge(fairQueue, costOf(delivery, settings));
    this.taken += 1;
    void take(delivery).then(() => {
      this.taken -= 1;
      this.alarm.wake();
    });
  }
}

/** Returns a task's scheduling cost: its estimated tokens, divided by its tenant's weight. */
export function costOf(delivery: Delivery, settings: FairQueuePollerOptions['settings']): number {
  const { body } = delivery;
  const { tenant: declared, estimate } = body.length > MAX_REFERENCE_BYTES ? {} : looselyRead(body);
  const tenant = textIn(tenantOf(delivery, declared, settings.tenantFrom));
  const fallback = settings.rateLimit?.estimate;
  const input = count(estimate?.input_tokens) ?? fallback?.input ?? 0;
  const output = count(estimate?.output_tokens) ?? fallback?.output ?? 0;
  // Look up own properties only, because a tenant may be named "constructor".
  const { weights } = settings;
  const weight = tenant !== undefined && Object.hasOwn(weights, tenant) && weights[tenant];
  return Math.min(input + output || DEFAULT_TOKENS, MAX_TOKENS) / (weight || 1);
}

interface Loose {
  readonly tenant?: unknown;
  readonly estimate?: Readonly<Record<string, unknown>> | null;
}

/** Reads the tenant and token estimate from a message body without validation. `decode` validates it later. */
function looselyRead(body: Buffer): Loose {
  try {
    const read: unknown = JSON.parse(body.toString('utf8'));
    return isObject(read) ? normalize(read) : {};
  } catch {
    return {};
  }
}

function count(value: unknown): number | undefined {
  return typeof value === 'number' && value >= 0 ? value : undefined;
}
