import { ClosedError } from '../../../base/core/errors';
import type { Job } from '../../../base/core/jobs';
import { mask } from '../../../base/core/mask';
import { sleep } from '../../../base/core/timers';
import { type ConsumerSettings, maxBackoff } from '../../../base/domain/settings';
import { truncate } from '../../../base/core/text';
import type { EmitEvent } from '../../../base/domain/events';
import type { RunResult } from '../../../base/domain/outcome';
import type { RedisClient } from '../../../base/redis/client';
import {
  deleteOutage,
  type KnownOutage,
  WRITE_OUTAGE_EVERY_MS,
  writeOutage,
} from '../../queues/outage';
import { failsAlone } from '../../tasks/lifecycle/failsAlone';
import { releaseAfterOutage } from '../../tasks/lifecycle/retryNow';
import { CircuitBreaker } from './circuitBreaker';
import type { Requeue } from './exits';
import type { GateVerdict } from './gate';
import { holdUntil, RENEWAL } from './holdTimes';
import { Retrials } from './retrials';
import type { Permit, Ticket } from './ticket';
import { errorOf, healthSignalOf } from '../../../base/failures/classify';

/** Backoff between trial executions during an outage. The cap is low because a trial costs only one execution. */
const BACKOFF = { baseMs: 1000, factor: 4, capMs: 60_000 };
/** How often a waiting delivery polls the circuit breaker. */
const CHECK_EVERY_MS = 500;
const MAX_ERROR = 300;

export interface OutageGateOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  /** The retry backoff in these settings also caps the backoff between trial executions. */
  readonly settings: ConsumerSettings;
  readonly emit: EmitEvent;
  /** Runs `job`, or that of `retrials`, now. */
  requestJob(name: 'outage' | 'retrials'): void;
}

/** Applies the circuit breaker to deliveries: during an outage, only one trial task at a time is admitted. */
export class OutageGate {
  readonly retrials: Retrials;
  private readonly breaker: CircuitBreaker;
  /** The number of tasks that have passed, and are not settled yet. */
  private passed = 0;
  private outage: KnownOutage | undefined;
  /** The outage that this trigger has written to Redis, and has yet to delete. */
  private written: KnownOutage | undefined;
  /**
   * When an outage ends, the retries that it caused are run early. `ended` counts the outages that have ended, and
   * `released` counts the outages whose retries have been sent.
   */
  private ended = 0;
  private released = 0;

  constructor(private readonly options: OutageGateOptions) {
    this.breaker = new CircuitBreaker((tries) =>
      Math.max(
        Math.min(maxBackoff(options.settings.retry, tries), maxBackoff(BACKOFF, tries)),
        BACKOFF.baseMs,
      ),
    );
    this.retrials = new Retrials({
      ...options,
      queue: options.settings.topology.queue,
      waitMs: () => this.retrialWaitMs(),
      requestJob: () => options.requestJob('retrials'),
    });
  }

  get isOutage(): boolean {
    return this.breaker.isOpen;
  }

  /** Lets the circuit breaker start its next trial execution without waiting for the backoff. */
  hurry(): void {
    this.breaker.hurry(performance.now());
  }

  /** Keeps the outage record in Redis up to date, and releases the waiting retries when an outage has ended. */
  job(): Job {
    const { redis, queueId } = this.options;
    return {
      everyMs: WRITE_OUTAGE_EVERY_MS,
      isQuiet: true,
      subscribe: ({ request }) => redis.listen(redis.keys.controlsChanged(queueId), request),
      run: () => this.sweep(),
      finish: () => this.save(undefined),
    };
  }

  async enter(ticket: Ticket): Promise<GateVerdict<Requeue>> {
    const { task, signal } = ticket;
    const name = `${task.key} ${task.fingerprint}`;
    if ((ticket.arrival.isRetry || task.replays) && !this.breaker.knows(name))
      await this.recall(task.key, name);
    for (;;) {
      const now = performance.now();
      const isRetrial = this.retrials.includes(task) && this.retrialWaitMs() === 0;
      if (isRetrial) return { kind: 'pass', permit: this.begin(name, true) };
      // A local copy has no concurrency slot, so it must not run as anything else.
      if (ticket.isLocal) return RENEWAL;
      const waitMs = this.breaker.waitMs(now);
      if (waitMs === 0) return { kind: 'pass', permit: this.begin(name, false) };
      if (now > holdUntil('outage', task, this.options.settings)) return RENEWAL;
      ticket.waitsFor = 'outage';
      await sleep(Math.min(waitMs, CHECK_EVERY_MS), signal);
      if (signal.aborted) throw new ClosedError('closed');
    }
  }

  /** A retrial runs alone. Otherwise another execution could end the outage, and all slots would be used beside it. */
  private retrialWaitMs(): number | undefined {
    if (!this.breaker.isOpen) return undefined;
    return this.passed > 0 ? Infinity : this.breaker.waitMs(performance.now(), true);
  }

  /** Tells the breaker about failures that it has not seen, because they were before a restart or in another process. */
  private async recall(key: string, name: string): Promise<void> {
    const { redis, queueId } = this.options;
    if (await failsAlone(redis, { queueId, key }).catch(() => false)) this.breaker.disregard(name);
  }

  private begin(name: string, isRetrial: boolean): Permit {
    const execution = this.breaker.begin(isRetrial);
    this.passed += 1;
    let hasRun = false;
    return {
      ran: (result) => {
        hasRun = true;
        this.end(execution, name, result);
      },
      end: () => {
        this.passed -= 1;
        if (!hasRun) this.end(execution, name, undefined);
      },
    };
  }

  private end(execution: number, name: string, result: RunResult | undefined): void {
    const { breaker, outage } = this;
    const { emit } = this.options;
    const { message = '', node, host, credential } = (result && errorOf(result)) ?? {};
    // A credential may serve several hosts. Some errors name no host, but each node has one service.
    const service = credential ?? host ?? node;
    breaker.end(execution, name, result && healthSignalOf(result), performance.now(), service);
    if (breaker.isOpen === (outage !== undefined)) return;
    if (outage) {
      this.outage = undefined;
      this.ended += 1;
      emit('outage_ended', outage);
    } else {
      const error = truncate(mask(message), MAX_ERROR) + (node ? ` (node "${node}")` : '');
      this.outage = { since: new Date().toISOString(), error, ...(credential && { credential }) };
      emit('outage_began', this.outage);
    }
    this.options.requestJob('outage');
  }

  private async sweep(): Promise<void> {
    await this.save(this.outage);
    const { ended } = this;
    if (this.outage || this.released === ended) return;
    await releaseAfterOutage(this.options.redis, this.options.queueId);
    this.released = ended;
  }

  private async save(outage: KnownOutage | undefined): Promise<void> {
    const { redis, queueId } = this.options;
    if (outage) {
      // Note the write first, because it may take effect even if its reply is lost.
      this.written = outage;
      await writeOutage(redis, queueId, outage);
    } else if (this.written) {
      await deleteOutage(redis, queueId, this.written);
      this.written = undefined;
    }
  }
}
