import { type Delivery, URGENT_IN_TURN } from '../../domain/message';
import { MAX_REFERENCE_BYTES } from '../../domain/names';
import { Alarm } from '../../core/alarm';
import type { ConsumerSettings } from '../../domain/settings';
import { isObject, sha256 } from '../../core/json';
import { textIn } from '../../core/values/text';
import { normalize } from '../../domain/reference';
import type { Task } from '../../domain/task';
import { isUrgent } from '../../messages/backlogGroup';
import { tenantOf } from '../../messages/decode';

/** Decides which lane the next task is taken from. Lanes are numbered from 0. */
export interface LaneScheduler {
  readonly lanes: number;
  /** The lane to take the next task from; undefined when none has work. */
  next(hasWork: (lane: number) => boolean): number | undefined;
  /** A task was taken. @param cost above 0, divided by the weight of its tenant */
  charge(lane: number, cost: number): void;
  /** The lane is empty: an unused balance is not saved up. */
  emptied(lane: number): void;
}

/**
 * Surplus round robin: all lanes with work get the same total cost, whatever single tasks cost. It is a deficit round
 * robin for costs that are known only after a task was taken: a lane is served until its balance is used up, and what
 * it overdrew counts against its next rounds. Each round adds one quantum to the balance of every lane that has work.
 * What a lane does not use goes to the others at once.
 */
export class WeightedRoundRobin implements LaneScheduler {
  private readonly balances: number[];
  private current = 0;

  /** @param quantum cost of a typical task, above 0 */
  constructor(
    readonly lanes: number,
    private readonly quantum: number,
  ) {
    this.balances = Array.from({ length: lanes }, () => 0);
  }

  next(hasWork: (lane: number) => boolean): number | undefined {
    const ready = this.balances.map((_balance, lane) => lane).filter(hasWork);
    if (ready.length === 0) return undefined;
    const highest = Math.max(...ready.map((lane) => this.balance(lane)));
    if (highest <= 0) {
      for (const lane of ready) this.balances[lane] = this.balance(lane) - highest + this.quantum;
    }
    const length = this.balances.length;
    for (let step = 0; step < length; step += 1) {
      const lane = (this.current + step) % length;
      if (!hasWork(lane) || this.balance(lane) <= 0) continue;
      this.current = lane;
      return lane;
    }
    return undefined;
  }

  charge(lane: number, cost: number): void {
    this.balances[lane] = this.balance(lane) - cost;
    if (this.balance(lane) <= 0) this.current = (lane + 1) % this.balances.length;
  }

  emptied(lane: number): void {
    this.balances[lane] = Math.min(0, this.balance(lane));
  }

  private balance(lane: number): number {
    return this.balances[lane] ?? 0;
  }
}

/**
 * Two classes of lanes: first those of normal tasks, then as many for urgent ones. Each class has its own scheduler.
 */
export class PriorityScheduler implements LaneScheduler {
  readonly lanes: number;
  private inTurn = 0;

  constructor(
    private readonly normal: LaneScheduler,
    private readonly urgent: LaneScheduler,
  ) {
    this.lanes = normal.lanes + urgent.lanes;
  }

  next(hasWork: (lane: number) => boolean): number | undefined {
    const { lanes: first } = this.normal;
    const normal = this.normal.next(hasWork);
    const urgent = this.urgent.next((lane) => hasWork(lane + first));
    if (urgent === undefined) return normal;
    return normal !== undefined && this.inTurn >= URGENT_IN_TURN ? normal : urgent + first;
  }

  charge(lane: number, cost: number): void {
    const [scheduler, own] = this.of(lane);
    this.inTurn = scheduler === this.urgent ? this.inTurn + 1 : 0;
    scheduler.charge(own, cost);
  }

  emptied(lane: number): void {
    const [scheduler, own] = this.of(lane);
    scheduler.emptied(own);
  }

  private of(lane: number): [LaneScheduler, number] {
    const { lanes: first } = this.normal;
    return lane < first ? [this.normal, lane] : [this.urgent, lane - first];
  }
}

export type TenantRouterSettings = Pick<ConsumerSettings, 'lanes' | 'priorities'>;

/** How the tasks of a queue are distributed over its lanes. */
export interface TenantRouter {
  /** 0: tasks stay in the queue. */
  readonly lanes: number;
  /** The lane of a task, from 0. */
  laneOf(task: Task): number;
  /** @param quantum cost of a typical task */
  scheduler(quantum: number): LaneScheduler;
}

/**
 * Chooses the lane by a hash of the tenant. Before RabbitMQ 4 quorum queues have no priorities: there a second half of
 * the lanes is for urgent tasks.
 *
 * @param version of RabbitMQ
 */
export function tenantRouterFor(
  { lanes, priorities }: TenantRouterSettings,
  version: string,
): TenantRouter {
  const [major = 0] = version.split('.').map(Number);
  const half = Math.max(1, lanes);
  if (!priorities || major >= 4) {
    return {
      lanes,
      laneOf: ({ reference }) => laneForTenant(reference.tenant, half),
      scheduler: (quantum) => new WeightedRoundRobin(lanes, quantum),
    };
  }
  return {
    lanes: maxLanes({ lanes, priorities }),
    laneOf: (task) => laneForTenant(task.reference.tenant, half) + (isUrgent(task) ? half : 0),
    scheduler: (quantum) =>
      new PriorityScheduler(
        new WeightedRoundRobin(half, quantum),
        new WeightedRoundRobin(half, quantum),
      ),
  };
}

/** Highest number of lanes on any version of RabbitMQ. */
export function maxLanes({ lanes, priorities }: TenantRouterSettings): number {
  return priorities ? 2 * Math.max(1, lanes) : lanes;
}

/** The lane of a tenant. Tasks without a tenant share one. */
export function laneForTenant(tenant: string | null | undefined, lanes: number): number {
  return parseInt(sha256(tenant ?? '').slice(0, 8), 16) % lanes;
}

/** Cost of a task when neither its message nor the trigger estimates its tokens. */
const DEFAULT_TOKENS = 1000;
/** Highest cost of a task: with a huge estimate one message could keep a tenant from its turn forever. */
const MAX_TOKENS = 1_000_000;
/** How often an empty lane is checked, ms: another process may have filled it. */
const CHECK_EMPTY_MS = 1000;

export interface LanePollerOptions {
  readonly router: TenantRouter;
  readonly settings: Pick<ConsumerSettings, 'weights' | 'rateLimit' | 'tenantFrom'>;
  /** Highest number of deliveries in flight. */
  slots(): number;
  /** The next message of a lane; undefined when it has none. */
  pull(lane: number): Promise<Delivery | undefined>;
  /** Resolves when the delivery is settled; must not reject. */
  take(delivery: Delivery): Promise<void>;
}

/**
 * Takes one delivery at a time from the lanes, whenever a slot is free. Nothing is prefetched: a task that waited in
 * this process could not be overtaken by one of another tenant.
 */
export class LanePoller {
  private readonly scheduler: LaneScheduler;
  /** When each lane is checked again, ms of the monotonic clock. */
  private readonly emptyUntil: number[];
  private readonly filledDuringPull = new Set<number>();
  private taken = 0;
  private readonly alarm = new Alarm();

  constructor(private readonly options: LanePollerOptions) {
    const { router } = options;
    this.scheduler = router.scheduler(DEFAULT_TOKENS);
    this.emptyUntil = Array.from({ length: router.lanes }, () => 0);
  }

  /** A lane has a new task, or more slots are free. */
  filled(lane?: number): void {
    if (lane !== undefined) {
      this.emptyUntil[lane] = 0;
      this.filledDuringPull.add(lane);
    }
    this.alarm.wake();
  }

  /** Runs until the signal aborts. @throws what `pull` throws when its channel has ended */
  async work(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.alarm.wake(), { once: true });
    while (!signal.aborted) {
      if (this.taken >= this.options.slots()) {
        await this.alarm.woken();
        continue;
      }
      const now = performance.now();
      const lane = this.scheduler.next((each) => now >= (this.emptyUntil[each] ?? 0));
      if (lane !== undefined) await this.takeFrom(lane);
      else await this.alarm.woken(Math.min(...this.emptyUntil));
    }
  }

  private async takeFrom(lane: number): Promise<void> {
    const { pull, take, settings } = this.options;
    this.filledDuringPull.clear();
    const delivery = await pull(lane);
    if (!delivery) {
      // A task reached the lane during this pull. Marking the lane as empty would delay that task until the next poll.
      if (this.filledDuringPull.has(lane)) return;
      this.emptyUntil[lane] = performance.now() + CHECK_EMPTY_MS;
      this.scheduler.emptied(lane);
      return;
    }
    this.scheduler.charge(lane, costOf(delivery, settings));
    this.taken += 1;
    void take(delivery).then(() => {
      this.taken -= 1;
      this.alarm.wake();
    });
  }
}

/** Estimated tokens of a task, divided by the weight of its tenant. */
export function costOf(delivery: Delivery, settings: LanePollerOptions['settings']): number {
  const { body } = delivery;
  const { tenant: declared, estimate } = body.length > MAX_REFERENCE_BYTES ? {} : looselyRead(body);
  const tenant = textIn(tenantOf(delivery, declared, settings.tenantFrom));
  const fallback = settings.rateLimit?.estimate;
  const input = count(estimate?.input_tokens) ?? fallback?.input ?? 0;
  const output = count(estimate?.output_tokens) ?? fallback?.output ?? 0;
  // A tenant may be called "constructor".
  const { weights } = settings;
  const weight = tenant !== undefined && Object.hasOwn(weights, tenant) && weights[tenant];
  return Math.min(input + output || DEFAULT_TOKENS, MAX_TOKENS) / (weight || 1);
}

interface Loose {
  readonly tenant?: unknown;
  readonly estimate?: Readonly<Record<string, unknown>> | null;
}

/** Reads what a cost needs; `decode` validates the message when it is processed. */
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
