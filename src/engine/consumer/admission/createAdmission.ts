import type { Job } from '../../../base/core/jobs';
import type { RetryLater, TaskOutcome } from '../../../base/domain/outcome';
import type { Lease, Task } from '../../../base/domain/task';
import type { LimitWait } from '../../../base/domain/waits';
import { renewalJob } from '../../../base/redis/renewer';
import type { LimitsOwner } from '../../../llm/rateLimiter/limitOwners';
import type { RateLimits } from '../../../llm/rateLimiter/rateLimits';
import {
  RENEW_RESERVATIONS_MS,
  reservationRenewals,
} from '../../../llm/rateLimiter/waitForCapacity';
import type { GroupProgress } from '../../groups/progress';
import type { IdWriter } from '../../tasks/lifecycle/idWriter';
import { HoldGate } from './holdGate';
import { Driver, type DriverOptions } from './driver';
import type { Requeue } from './exits';
import type { Gate, Reject } from './gate';
import type { Limit } from './limit';
import { MemoryGate } from './memoryGate';
import type { OutageGate } from './outageGate';
import { RateLimitGate } from './rateLimitGate';
import { backlogCapacityFor } from './scheduler/overflow';
import { TenantPermits } from './tenantPermits';
import { WaiterGate } from './waiterGate';
import { wantedGate } from './wantedGate';

export interface AdmissionOptions extends Omit<DriverOptions, 'limits' | 'capacity'> {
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
}

/** The components that decide when a delivered task may run. */
export interface Admission {
  /** Takes a delivery through the limits to its task's lease. */
  readonly driver: Driver;
  /** The gates (admission checks) that run after the task's lease has been acquired. */
  readonly leasedGates: readonly Gate<Requeue | Reject, Lease>[];
  readonly holdGate: HoldGate;
  /**
   * Tells the gates that a node has postponed a task, so that other tasks can wait too. Returns the outcome to apply.
   */
  readonly postponed: (task: Task, outcome: RetryLater) => Promise<TaskOutcome>;
  /** The background jobs of the gates. A limit that is not set has no job. */
  readonly jobs: Partial<
    Record<
      | 'scheduler'
      | 'queueHolds'
      | 'heldChildren'
      | 'waiterSlots'
      | 'tenantPermits'
      | 'reservations',
      Job
    >
  >;
}

/**
 * Creates the admission checks, which run in this order: hold, memory, n8n slot for a wait in place, tenant limits, lease,
 * concurrency slot, circuit breaker, rate limit. A new check is a `Limit` if tasks wait for it without a slot, and
 * otherwise a `Gate`.
 */
export function createAdmission(options: AdmissionOptions): Admission {
  const { settings, redis, queueId, emit, waitForRedis } = options;
  const { taskLeases, queueCounters, outageGate, rateLimits } = options;
  const { rateLimit, tenantAtOnce, tenantPerMinute } = settings;
  const capacity = options.backlogCapacity ?? backlogCapacityFor(settings.prefetch);
  const jobs: Admission['jobs'] = {};

  const { instance, ids } = options;
  const { queue } = settings.topology;
  const holdGate = new HoldGate({ redis, queue, queueId, ids, waitForRedis, emit });
  const memoryGate = new MemoryGate({ redis, queueId, waitForRedis });
  const limits = new Map<LimitWait, Limit>([
    ['budget', holdGate],
    ['memory', memoryGate],
  ]);
  const waiterGate =
    instance === undefined ? undefined : new WaiterGate({ redis, queueId, instance, waitForRedis });
  if (waiterGate) {
    limits.set('n8n_slot', waiterGate);
    jobs.waiterSlots = waiterGate.job();
  }
  if (tenantAtOnce || tenantPerMinute) {
    const permits = new TenantPermits({
      settings,
      redis,
      queueId,
      waitForRedis,
      ids,
      owner: taskLeases.owner,
      windowMs: options.tenantWindowMs,
    });
    limits.set('tenant', permits);
    jobs.tenantPermits = permits.job();
  }
  const driver = new Driver({
    settings,
    redis,
    queueId,
    emit,
    waitForRedis,
    taskLeases,
    queueCounters,
    limits,
    capacity,
    prefetch: options.prefetch,
    setAside: options.setAside,
    cancelCheck: options.cancelCheck,
  });
  jobs.scheduler = driver.job();
  jobs.queueHolds = holdGate.job((line) => driver.step({ kind: 'permits_changed', line }));
  jobs.heldChildren = holdGate.tasks.childrenJob(settings.leaseMs);

  // These are repeated after the rate limit, because their answers can change during that wait.
  const lastChecks: Gate<Requeue | Reject, Lease>[] = [
    // Before `wantedGate`, which records a child as started.
    (ticket) => memoryGate.confirm(ticket),
    wantedGate(options.groupProgress, queueId, (task) => holdGate.readCause(task)),
    (ticket) => holdGate.confirm(ticket),
  ];
  const leasedGates: Gate<Requeue | Reject, Lease>[] = [
    (ticket) => driver.takeSlot(ticket),
    (ticket) => outageGate.enter(ticket),
    ...lastChecks,
  ];
  if (rateLimit) {
    const reservations = reservationRenewals(rateLimits);
    const rateLimitGate = new RateLimitGate({
      settings,
      rateLimit,
      owner: options.owner,
      rateLimiter: { rateLimits, reservations },
      queueId,
      waits: (key, why) => emit('waiting_for_rate_limit', { key, rateLimit: rateLimit.name, why }),
    });
    leasedGates.push((ticket, lease) => rateLimitGate.enter(ticket, lease), ...lastChecks);
    jobs.reservations = renewalJob(reservations, RENEW_RESERVATIONS_MS);
  }

  const postponed: Admission['postponed'] = (task, outcome) => {
    if (outcome.needsSlot) waiterGate?.postponed(task);
    return holdGate.postponed(task, outcome);
  };
  return { driver, leasedGates, holdGate, postponed, jobs };
}
