import { closeWithTimeout, sleep } from '../../base/core/timers';
import type { MonitorEvent, MonitorSettings } from './settings';
import { formatError } from '../../base/core/errors';
import { maintainHistory } from '../../llm/spending/history';
import { bookAbandonedRequests } from '../../llm/spending/inFlight';
import type { BrokerSettings, RedisSettings } from '../../base/domain/settings';
import { withRedis, withRedisOf } from '../../base/redis/client';
import { checkRules } from './alertRules';
import { type AlertChange, AlertEvaluator, type AlertState, AlertStore, toEvent } from './alerts';
import { problemIdOf } from './problems/kind';
import { sourceResultOf, collectSnapshot, type Snapshot } from './snapshot';

export interface Servers {
  /** Undefined if only Redis is configured. */
  readonly broker: BrokerSettings | undefined;
  readonly redis: RedisSettings;
}

/**
 * When Redis became unavailable, as Unix time in ms. The caller stores this state, because it cannot be kept in Redis.
 */
export interface OutageState {
  since: number | undefined;
}

export interface MonitorStart {
  readonly settings: MonitorSettings;
  /** Identifies the alerts in Redis. All processes that run the monitor of one workflow use the same id. */
  readonly id: string;
  /**
   * URL of the n8n instance that runs the monitor. It distinguishes instances that run copies of a workflow and so have
   * the same `id`.
   */
  readonly host?: string;
  /** Returns the connection settings. Called before each check, so that credential changes take effect. */
  servers(): Promise<Servers>;
  readonly redisOutage: OutageState;
  /**
   * Starts the workflow, and resolves once n8n has saved the execution. If the promise rejects or the process crashes
   * first, the event is emitted again.
   */
  emit(event: MonitorEvent): Promise<void>;
  /** Called after each check, with the error when the check or `emit` failed. The monitor continues either way. */
  onCheck?(error: string | undefined): void;
}

/** How long other processes may need to reconnect to a restarted Redis, in ms. */
const RECONNECT_MS = 10_000;

const REDIS_UNAVAILABLE = problemIdOf('redis_unavailable', 'redis');

/**
 * Polls queues, rate limits and servers, and emits an event when an alert starts firing and when it is resolved.
 *
 * - Each status change is written to Redis before its event is emitted, so neither a second process nor a restart
 *   repeats the event.
 * - If a process crashes while emitting an event, another process emits the event again after 90 s.
 * - If Redis loses its data, running monitors restore the alert state from memory.
 * - `redis_unavailable` cannot be stored in Redis and is kept in `redisOutage`. Changes to other alerts are emitted
 *   once Redis is back.
 */
export class Monitor {
  private readonly stopped = new AbortController();
  private readonly store: AlertStore;
  private readonly evaluator: AlertEvaluator;
  private readonly emitting = new Set<Promise<void>>();
  /**
   * The alert events that this process has received from Redis but not yet confirmed, keyed by Redis field. Prevents a
   * redelivered event from being emitted twice. The value is false while the event is being emitted, and true
   * afterwards.
   */
  private readonly received = new Map<string, boolean>();
  private state: AlertState | undefined;
  /** The alert state to restore after Redis has lost its data. Cleared once it has been written back to Redis. */
  private lost: AlertState | undefined;
  /** After Redis has lost its data, new alerts are suppressed until this time (monotonic clock, in ms). */
  private restoringUntil = -Infinity;
  private readonly running: Promise<void>;

  constructor(private readonly start: MonitorStart) {
    this.store = new AlertStore(start.id);
    this.evaluator = new AlertEvaluator(start.settings);
    this.running = this.run();
  }

  /** Stops the monitor and waits for events that are being emitted. A check that is still running emits nothing. */
  async close(): Promise<void> {
    this.stopped.abort();
    await closeWithTimeout(this.running);
    await Promise.all(this.emitting);
  }

  private async run(): Promise<void> {
    const { settings, onCheck } = this.start;
    const { signal } = this.stopped;
    while (!signal.aborted) {
      const error = await this.check().then(() => undefined, formatError);
      if (!signal.aborted) onCheck?.(error);
      await sleep(settings.everyMs, signal);
    }
  }

  private async check(): Promise<void> {
    const { redisOutage } = this.start;
    const servers = await this.start.servers();
    const writable = await sourceResultOf(this.synchronize(servers));
    if (writable.ok) await sourceResultOf(updateCosts(servers));
    const snapshot = await takeSnapshot(servers);
    if (this.stopped.signal.aborted) return;
    const sources = writable.ok ? snapshot.sources : { ...snapshot.sources, redis: writable };
    const firing = new Map(this.state?.firing);
    if (redisOutage.since !== undefined) firing.set(REDIS_UNAVAILABLE, redisOutage.since);
    const { changes, notes } = this.evaluator.evaluate(
      { ...snapshot, sources },
      { firing, notes: this.state?.notes ?? new Map() },
      performance.now(),
    );
    const outage = changes.find(({ id }) => id === REDIS_UNAVAILABLE);
    if (outage) this.emitOutage(outage);
    const isRestoring = performance.now() < this.restoringUntil;
    const toWrite = changes.filter(
      (one) => one !== outage && !(isRestoring && one.status === 'firing'),
    );
    if (sources.redis.ok && toWrite.length + notes.size > 0) {
      await this.exchange(servers, toWrite, notes);
    }
  }

  /**
   * Reads the alert state from Redis, and restores it if Redis has lost it. Deliberately fails on a read-only Redis
   * too, because tasks cannot run without writes.
   */
  private async synchronize(servers: Servers): Promise<void> {
    await this.exchange(servers);
    if (!this.lost) return;
    const restored = [...this.lost.firing].map(([id, since]): AlertChange => {
      return { status: 'restored', id, since };
    });
    await this.exchange(servers, restored, this.lost.notes);
    this.lost = undefined;
  }

  private async exchange(
    { redis, broker }: Servers,
    changes?: readonly AlertChange[],
    notes?: ReadonlyMap<string, string>,
  ): Promise<void> {
    if (this.stopped.signal.aborted) return;
    const before = this.state;
    const { host = '' } = this.start;
    this.state = await this.store.exchange(redis, changes, notes, installationOf(host, broker));
    if (before && this.state.createdAt !== before.createdAt) {
      this.lost ??= before;
      // Redis has lost the alert state. Each process restores its alerts during its next check, so suppress new alerts
      // until then. Without this pause, an alert that is not yet restored would look new and be emitted a second time.
      this.restoringUntil = performance.now() + 2 * this.start.settings.everyMs + RECONNECT_MS;
    }
    // If the monitor has stopped, leave the events unconfirmed in Redis, so that another process emits them.
    if (this.stopped.signal.aborted) return;
    for (const { field, event } of this.state.toEmit) {
      this.track(async () => {
        if (!this.received.has(field)) {
          this.received.set(field, false);
          await this.start.emit(event).catch((error: unknown) => {
            this.received.delete(field);
            throw error;
          });
          this.received.set(field, true);
        }
        if (!this.received.get(field)) return;
        await this.store.confirm(redis, field);
        this.received.delete(field);
      });
    }
  }

  private emitOutage({ status, since, event }: AlertChange): void {
    const { redisOutage, emit } = this.start;
    const before = redisOutage.since;
    redisOutage.since = status === 'firing' ? since : undefined;
    if (!event) return;
    this.track(async () => {
      await emit(event).catch((error: unknown) => {
        // Emitting failed. Restore the previous outage state, so that the next check emits the event again.
        redisOutage.since = before;
        throw error;
      });
    });
  }

  private track(emit: () => Promise<void>): void {
    const emitting = emit()
      .catch((error: unknown) => this.start.onCheck?.(formatError(error)))
      .finally(() => this.emitting.delete(emitting));
    this.emitting.add(emitting);
  }
}

/**
 * Identifies an n8n installation. The RabbitMQ hosts and virtual host are included, because n8n instances in different
 * networks may have the same URL.
 */
function installationOf(host: string, broker: Servers['broker']): string {
  if (!broker) return host;
  const { hosts, vhost } = broker;
  const brokers = hosts.map((one) => `${one.host}:${one.port}`);
  return [host, ...brokers.sort(), vhost].join(' ');
}

/**
 * Records the estimated cost of LLM requests whose process crashed, so that budget alerts include it, and updates the
 * cost history.
 */
async function updateCosts({ redis }: Servers): Promise<void> {
  await bookAbandonedRequests(withRedisOf(redis));
  await withRedis(redis, maintainHistory);
}

/** Takes a snapshot without RabbitMQ's management API, which no alert rule needs. */
async function takeSnapshot({ redis, broker }: Servers): Promise<Snapshot> {
  return await collectSnapshot(redis, broker && { ...broker, managementUrl: '' });
}

/**
 * Evaluates the rules once, without writing anything. Omits problems whose rule sets its own minimum duration, such as
 * `stalled`.
 *
 * @returns the current problems as alerts, and the number of checks made
 */
export async function checkAlertsNow(
  settings: MonitorSettings,
  servers: Servers,
): Promise<{ readonly alerts: readonly MonitorEvent[]; readonly checks: number }> {
  const snapshot = await takeSnapshot(servers);
  const checks = checkRules(snapshot, settings);
  const problems = checks.filter(({ condition, beginMs }) => condition === 'problem' && !beginMs);
  const now = snapshot.at.getTime();
  return { alerts: problems.map((check) => toEvent(check, now)), checks: checks.length };
}
