import { randomUUID } from 'node:crypto';

import type { Job } from '../../../base/core/jobs';
import type { EmitEvent } from '../../../base/domain/events';
import type { RedisClient } from '../../../base/redis/client';
import { type Controls, removeTrigger, sendHeartbeat } from '../../queues/controls';

/** The heartbeat interval. Each heartbeat also reads the pause state, in case a pub/sub notification was lost. */
const HEARTBEAT_MS = 5000;
const VALID_MS = 4 * HEARTBEAT_MS;

export interface ControlWatcherOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly emit: EmitEvent;
  /** Called when an operator has used the Retry Now action on this queue. */
  onTrial(): void;
}

/** Reacts to a pause or resume. A pause is only confirmed to Redis after the listener has finished. Must not reject. */
type PauseListener = (isPaused: boolean) => Promise<void> | void;

/**
 * Watches Redis for the Pause, Resume and Retry Now actions on a consumer's queue. While Redis is unavailable, the last
 * known state applies.
 */
export class ControlWatcher {
  private readonly id = randomUUID();
  private readonly listeners = new Set<PauseListener>();
  private known: Controls = { pauseId: '', pause: undefined, trial: '', lateMs: 0 };
  private lastSync: Promise<unknown> = Promise.resolve();
  /** Whether a heartbeat has reached Redis, which has then listed this consumer among the queue's active triggers. */
  private isLoaded = false;
  private isStopped = false;

  constructor(private readonly options: ControlWatcherOptions) {}

  get isPaused(): boolean {
    return this.known.pause !== undefined;
  }

  /** How long a recent pause of the queue may have delayed its messages. */
  get lateMs(): number {
    return this.known.lateMs;
  }

  /** Calls the listener at each pause and resume, until the signal aborts. */
  onChange(listener: PauseListener, signal?: AbortSignal): void {
    if (signal?.aborted) return;
    this.listeners.add(listener);
    signal?.addEventListener('abort', () => this.listeners.delete(listener), { once: true });
  }

  /** Loads the queue's pause state. Once this has succeeded, further calls do nothing. */
  async load(): Promise<void> {
    if (!this.isLoaded) await this.sync();
  }

  /** Sends heartbeats and follows changes. When it stops, it removes this consumer from the queue's active triggers. */
  job(): Job {
    const { redis, queueId } = this.options;
    return {
      everyMs: HEARTBEAT_MS,
      subscribe: ({ request }) => redis.listen(redis.keys.controlsChanged(queueId), request),
      run: () => this.sync(),
      finish: async () => {
        this.isStopped = true;
        if (this.isLoaded) await removeTrigger(redis, queueId, this.id);
      },
    };
  }

  /**
   * Sends a heartbeat and applies the returned state. Calls are serialised, so a late reply cannot undo a newer state.
   */
  async sync(): Promise<void> {
    const next = this.lastSync.then(() => this.exchange());
    this.lastSync = next.catch(() => undefined);
    await next;
  }

  private async exchange(): Promise<void> {
    const { redis, queueId, emit, onTrial } = this.options;
    while (!this.isStopped) {
      const { pauseId, trial } = this.known;
      const wasPaused = this.isPaused;
      this.known = await sendHeartbeat(redis, queueId, { id: this.id, validMs: VALID_MS, pauseId });
      this.isLoaded = true;
      const { pause } = this.known;
      if (this.known.trial !== trial) onTrial();
      if (this.isPaused !== wasPaused) {
        await Promise.all([...this.listeners].map(async (listener) => listener(this.isPaused)));
        if (pause) emit('paused', { by: pause.by, at: pause.at });
        else emit('resumed', {});
      }
      // After a new pause, loop once more: the next heartbeat confirms to Redis that this consumer has paused.
      if (!pause || this.known.pauseId === pauseId) return;
    }
  }
}
