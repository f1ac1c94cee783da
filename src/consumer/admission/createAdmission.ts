import type { Job } from '../../core/jobs';
import type { LimitsOwner } from '../../domain/limitOwners';
import { declaredDelayMs } from '../../domain/settings';
import type { Lease } from '../../domain/task';
import type { GroupProgress } from '../../groups/progress';
import { conversationHeaderOf } from '../../messages/conversation';
import type { RateLimits } from '../../rateLimiter/rateLimits';
import { RENEW_RESERVATIONS_MS, reservationRenewals } from '../../rateLimiter/waitForCapacity';
import { renewalJob } from '../../redis/renewer';
import type { IdWriter } from '../../tasks/ids/idWriter';
import { Backlog, backlogCapacityFor } from './backlog';
import { Deferrals } from './deferrals';
import { type Gate, PASS, type Reject, type Requeue, type Spill } from './gate';
import type { OutageGate } from './outageGate';
import { RateLimitGate } from './rateLimitGate';
import { slotGate, Slots } from './slots';
import { TenantGate } from './tenantGate';
import { TenantPermits } from './tenantPermits';
import { WaiterGate } from './waiterGate';
import { WaitingRoom, type WaitingRoomOptions } from './waitingRoom';
import { WaitQueues } from './waitQueues';
import { wantedGate } from './wantedGate';

export interface AdmissionOptions extends Omit<
  WaitingRoomOptions,
  'slots' | 'backlog' | 'waitQueues' | 'gates'
> {
  readonly groupProgress: Pick<GroupProgress, 'admit'>;
  /** ID of the n8n installation. */
  readonly instance: string | undefined;
  readonly ids: IdWriter;
  readonly outageGate: OutageGate;
  readonly rateLimits: RateLimits;
  /** The trigger, as the owner of its rate limit's initial limits. */
  readonly owner: LimitsOwner;
  /**
   * How many deliveries may wait in this process for a tenant limit, or for an earlier task with the same idempotency
   * key. The default is derived from the prefetch.
   */
  readonly backlogCapacity?: number | undefined;
  /** The time window of the Tasks per Minute per Tenant limit. Defaults to one minute. */
  readonly tenantWindowMs?: number | undefined;
  readonly onUnavailable: (error: unknown) => void;
  /** How many tasks may run at a time. */
  prefetch(): number;
}

/** The components that decide when a delivered task may run. */
export interface Admission {
  readonly slots: Slots;
  readonly backlog: Backlog;
  /** Runs the first admission checks, such as tenant limits, and then acquires the task's lease. */
  readonly waitingRoom: WaitingRoom;
  /** The gates (admission checks) that run after the task's lease has been acquired. */
  readonly leasedGates: readonly Gate<Requeue | Reject, Lease>[];
  /** Undefined if the consumer does not run in n8n. */
  readonly waiterGate: WaiterGate | undefined;
  /** The background jobs of the gates. A limit that is not set has no job. */
  readonly jobs: Partial<
    Record<'waitingRoom' | 'waiterSlots' | 'tenantPermits' | 'reservations', Job>
  >;
}

/**
 * Creates the admission checks, which run in this order: n8n slot for a wait in place, tenant limits, lease, concurrency
 * slot, circuit breaker, rate limit. To add a limit, add a gate to `gates` (before the lease) or `leasedGates` (after it).
 */
export function createAdmission(options: AdmissionOptions): Admission {
  const { settings, redis, queueId, emit, waitForRedis, onUnavailable } = options;
  const { taskLeases, queueCounters, outageGate, rateLimits } = options;
  const { rateLimit, tenantAtOnce, tenantPerMinute } = settings;
  const slots = new Slots(options.prefetch, settings);
  const capacity = options.backlogCapacity ?? backlogCapacityFor(settings.prefetch);
  const backlog = new Backlog(capacity, new Deferrals(declaredDelayMs(settings)));
  const waitQueues = new WaitQueues();
  const jobs: Admission['jobs'] = {};

  const gates: Gate<Requeue | Spill>[] = [];
  const { instance } = options;
  const waiterGate =
    instance === undefined
      ? undefined
      : new WaiterGate({ settings, redis, queueId, instance, waitForRedis, waitQueues, backlog });
  if (waiterGate) {
    gates.push((ticket) => waiterGate.enter(ticket));
    jobs.waiterSlots = waiterGate.job();
  }
  if (tenantAtOnce || tenantPerMinute) {
    const permits = new TenantPermits({
      settings,
      redis,
      queueId,
      waitForRedis,
      onUnavailable,
      ids: options.ids,
      owner: taskLeases.owner,
      windowMs: options.tenantWindowMs,
    });
    const tenantGate = new TenantGate({ settings, permits, waitQueues, backlog });
    gates.push((ticket) => tenantGate.enter(ticket));
    jobs.tenantPermits = permits.job();
  }
  gates.push(conversationGate);

  const isWanted = wantedGate(options.groupProgress, queueId);
  const leasedGates: Gate<Requeue | Reject, Lease>[] = [
    slotGate,
    (ticket) => outageGate.enter(ticket),
    isWanted,
  ];
  if (rateLimit) {
    const reservations = reservationRenewals(rateLimits, onUnavailable);
    const rateLimitGate = new RateLimitGate({
      settings,
      rateLimit,
      owner: options.owner,
      rateLimiter: { rateLimits, reservations },
      queueId,
      waits: (key, why) => emit('waiting_for_rate_limit', { key, rateLimit: rateLimit.name, why }),
    });
    leasedGates.push((ticket, lease) => rateLimitGate.enter(ticket, lease), isWanted);
    jobs.reservations = renewalJob(reservations, RENEW_RESERVATIONS_MS);
  }

  const waitingRoom = new WaitingRoom({
    settings,
    redis,
    queueId,
    emit,
    waitForRedis,
    taskLeases,
    queueCounters,
    slots,
    backlog,
    waitQueues,
    gates,
  });
  jobs.waitingRoom = waitingRoom.job();
  return { slots, backlog, waitingRoom, leasedGates, waiterGate, jobs };
}

/**
 * Makes a conversation's task wait for a concurrency slot before it acquires its lease. A queue with conversations may
 * prefetch more tasks than can run. If they all held leases, a process crash would raise the crash count of tasks that
 * never started.
 */
const conversationGate: Gate<Requeue> = (ticket) =>
  conversationHeaderOf(ticket.task.delivery) === '' ? PASS : slotGate(ticket, undefined);
