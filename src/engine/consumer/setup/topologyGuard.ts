import { formatError, RejectedError } from '../../../base/core/errors';
import type { Job, JobContext } from '../../../base/core/jobs';
import { Semaphore } from '../../../base/core/semaphore';
import { HOUR_MS } from '../../../base/core/time';
import { sleep, withAbortAfter } from '../../../base/core/timers';
import type { EmitEvent } from '../../../base/domain/events';
import {
  type DelayKind,
  delayQueueName,
  type Delays,
  readDelayQueue,
  UNDELIVERABLE,
} from '../../../base/domain/names';
import type { ConsumerSettings } from '../../../base/domain/settings';
import { readQueues } from '../../../base/rabbitmq/brokerState';
import type { BrokerConnection, Model } from '../../../base/rabbitmq/connection';
import { type Declaration, declare } from '../../../base/rabbitmq/declare';
import { delayQueueTopology, LEVELS } from '../../../base/rabbitmq/delayQueues';
import { findMissing, labelOf, type Resource } from '../../../base/rabbitmq/presence';
import { lanePlan, plan } from '../../../base/rabbitmq/topology';
import { reclaimUndeliverable } from '../../../base/rabbitmq/undeliverable';
import type { RedisClient } from '../../../base/redis/client';
import { type MissingTopology, reportMissingTopology } from '../../queues/missingTopology';
import { maxDelayLevel } from './registeredSettings';

export interface TopologyGuardOptions {
  readonly connection: BrokerConnection;
  readonly redis: RedisClient;
  readonly settings: ConsumerSettings;
  readonly queueId: string;
  readonly emit: EmitEvent;
  /** Returns the set of delay queues and the number of lane queues (`<queue>.lane.<n>`) that the consumer is using. */
  inUse(): { readonly delays: Delays; readonly lanes: number };
  /** Interval between topology checks. */
  readonly everyMs?: number;
  /** Runs the guard's job now. */
  requestJob(): void;
}

const CHECK_EVERY_MS = 10_000;
/** Every 30th topology check redeclares the bindings, because AMQP cannot test whether a binding exists. */
const CHECKS_PER_REBIND = 30;
/** Minimum pause after an on-demand topology check, because every rejected publish requests another check. */
const REQUEST_PAUSE_MS = 1000;
/** Timeout for a topology repair. A quorum queue without a leader never responds. */
const REPAIR_LIMIT_MS = 60_000;

/**
 * Limits concurrent repairs. RabbitMQ creates only a few quorum queues per second, and an expiry policy may delete the
 * queues of all triggers at once.
 */
const repairs = new Semaphore(4);
/** Serialises scans of `swarm.undeliverable`. A scan leaves skipped messages unacked, hiding them from other scans. */
const searches = new Semaphore(1);
const guards = new Set<TopologyGuard>();

/**
 * Keeps a running consumer's topology complete. Most of its queues have no consumer, so an expiry policy can delete
 * them without notice. The guard periodically looks for missing queues and exchanges, redeclares them, and recovers the
 * messages that became undeliverable in the meantime. Anything that it is not allowed to declare raises the
 * `topology_missing` alert.
 */
export class TopologyGuard implements Job {
  readonly everyMs: number;
  /** The consumer already reports an unavailable server. */
  readonly isQuiet = true;
  /**
   * Pending while missing queues are being redeclared. Publishers await it, because a redeclared queue receives nothing
   * until it is bound. Never rejects.
   */
  restoring: Promise<unknown> | undefined;
  /**
   * For each kind of delay queue, the index (level) of the longest delay in use. A delayed message may also pass
   * through any of the lower levels.
   */
  private readonly levels = new Map<DelayKind, number>();
  private levelsFoundAt = -Infinity;
  private checks = 0;
  private isRequested = false;
  /**
   * Number of messages left in `swarm.undeliverable` after the last scan. Undefined forces a scan at the next check.
   */
  private undeliverable: number | undefined;
  private reported: MissingTopology | undefined;

  constructor(private readonly options: TopologyGuardOptions) {
    this.everyMs = options.everyMs ?? CHECK_EVERY_MS;
  }

  /** Listens for the repairs of this process's other guards. */
  subscribe(): () => void {
    guards.add(this);
    return () => guards.delete(this);
  }

  /**
   * Records that the consumer publishes to `exchange`. If the exchange belongs to a delay queue, later topology checks
   * include that queue.
   */
  uses(exchange: string): void {
    const delay = readDelayQueue(exchange);
    if (delay && delay.level > (this.levels.get(delay.kind) ?? -1)) {
      this.levels.set(delay.kind, delay.level);
    }
  }

  /** Requests an immediate check, after a queue, exchange or binding was found to be missing. */
  request(): void {
    this.isRequested = true;
    this.options.requestJob();
  }

  async run({ signal }: JobContext): Promise<void> {
    const { isRequested, everyMs } = this;
    if (!this.options.connection.live) return;
    this.isRequested = false;
    this.checks += 1;
    try {
      await this.findLevels();
      // Periodic checks accept cached results, so that this process's triggers do not each check the shared delay
      // queues.
      const missing = await this.findMissing(isRequested ? 0 : everyMs / 2);
      const rebinds = this.checks % CHECKS_PER_REBIND === 0;
      const needsRepair = missing.length > 0 || isRequested || rebinds;
      const left = needsRepair ? await this.repair(missing, signal) : undefined;
      if (needsRepair) this.undeliverable = undefined;
      await this.report(left).catch(() => undefined);
      if (!left) await this.reclaim(signal);
    } finally {
      if (isRequested) await sleep(REQUEST_PAUSE_MS, signal);
    }
  }

  private plan(): Declaration[] {
    const { settings, inUse } = this.options;
    const { delays, lanes } = inUse();
    const { topology } = settings;
    return [
      ...plan(topology, maxDelayLevel(settings), delays),
      ...lanePlan(topology, lanes),
      ...[...this.levels].flatMap(([kind, level]) => delayQueueTopology(level, kind)),
    ];
  }

  private async findMissing(maxAgeMs: number): Promise<Resource[]> {
    const resources = this.plan().filter((one) => one.kind !== 'binding');
    const distinct = new Map(resources.map((one) => [labelOf(one), one]));
    return await findMissing(this.options.connection, [...distinct.values()], maxAgeMs);
  }

  /**
   * Discovers the delay queue levels that other processes have declared, by probing their exchanges, which do not
   * expire. Runs at most hourly, because RabbitMQ logs an error for the first level that does not exist.
   */
  private async findLevels(): Promise<void> {
    const { connection, settings, inUse } = this.options;
    if (performance.now() - this.levelsFoundAt < HOUR_MS) return;
    // Do not look for other processes' delay queues if this trigger is in Verify Only mode or uses the version 1.0
    // delay queues. It could not repair them, and would raise alerts for queues that it never uses.
    // @compat 1.0.0 setup
    if (settings.topology.mode === 'verify' || inUse().delays === 'former') return;
    for (const kind of ['ordinary', 'urgent'] as const) {
      for (let level = (this.levels.get(kind) ?? -1) + 1; level < LEVELS; level += 1) {
        const exchange = { kind: 'exchange', name: delayQueueName(level, kind) } as const;
        if ((await findMissing(connection, [exchange], CHECK_EVERY_MS)).length > 0) break;
        this.uses(exchange.name);
      }
    }
    this.levelsFoundAt = performance.now();
  }

  /** Redeclares the topology, and returns the queues and exchanges that are still missing, if any. */
  private async repair(
    missing: readonly Resource[],
    signal: AbortSignal,
  ): Promise<MissingTopology | undefined> {
    const { connection, settings, emit } = this.options;
    const withReason = (left: readonly Resource[], reason: string) =>
      left.length > 0 ? { names: left.map(labelOf), reason } : undefined;
    if (settings.topology.mode === 'verify')
      return withReason(missing, 'Topology is set to Verify Only.');
    const declaring = repairs.run(() => this.aside((model) => this.declare(model), signal));
    const restored = () => (this.restoring = undefined);
    if (missing.length > 0) this.restoring = declaring.then(restored, restored);
    try {
      await declaring;
    } catch (error) {
      if (!(error instanceof RejectedError)) throw error;
      return withReason(await this.findMissing(0), formatError(error));
    }
    if (missing.length > 0) emit('topology_restored', { names: missing.map(labelOf) });
    if (missing.some(({ kind }) => kind === 'exchange')) {
      // A deleted exchange loses the bindings of all triggers. Tell the other triggers to rebind: once this repair has
      // recreated the exchange, their own checks would find nothing missing.
      for (const guard of guards) {
        if (guard !== this && guard.options.connection === connection) guard.request();
      }
    }
    return undefined;
  }

  private async declare(model: Model): Promise<void> {
    const { connection, settings } = this.options;
    if (settings.topology.mode === 'verify') return;
    await declare(model, this.plan(), settings.topology.mode, connection.settings);
  }

  private async report(missing: MissingTopology | undefined): Promise<void> {
    const { redis, queueId, emit } = this.options;
    if (!missing && !this.reported) return;
    if (missing && String(missing.names) !== String(this.reported?.names)) {
      emit('topology_missing', missing);
    }
    this.reported = missing;
    await reportMissingTopology(redis, queueId, missing);
  }

  private async reclaim(signal: AbortSignal): Promise<void> {
    const { connection, settings, emit } = this.options;
    const { queues } = await readQueues(connection, [UNDELIVERABLE]);
    const depth = queues.get(UNDELIVERABLE)?.ready ?? 0;
    const before = this.undeliverable;
    // The queue is scanned only when its depth changes. Store the depth first, so that a scan that fails (for lack of
    // read permission, for example) is not repeated at every check.
    this.undeliverable = depth;
    if (depth === 0 || depth === before) return;
    const search = (model: Model) =>
      reclaimUndeliverable(model, settings.topology, () => this.declare(model));
    const messages = await searches.run(() => this.aside(search, signal));
    this.undeliverable = depth - messages;
    if (messages > 0) emit('messages_reclaimed', { messages });
  }

  private async aside<T>(use: (model: Model) => Promise<T>, stopped: AbortSignal): Promise<T> {
    const { connection } = this.options;
    return await withAbortAfter(REPAIR_LIMIT_MS, stopped, (limit) => connection.aside(use, limit));
  }
}
