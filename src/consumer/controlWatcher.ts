import { randomUUID } from 'node:crypto';

import { Sweeper } from '../core/sweeper';
import type { EmitEvent } from '../domain/events';
import { type Controls, removeTrigger, sendHeartbeat } from '../queues/controls';
import type { RedisClient } from '../redis/client';

/** Heartbeat interval, ms. It also bounds the delay after a lost notification. */
const HEARTBEAT_MS = 5000;
const VALID_MS = 4 * HEARTBEAT_MS;

export interface ControlWatcherOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly emit: EmitEvent;
  /** Somebody has used Retry Now. */
  onTrial(): void;
  onUnavailable(error: unknown): void;
}

/** May return a promise, which must not reject. A pause is confirmed when that has resolved. */
type PauseListener = (isPaused: boolean) => Promise<void> | void;

/** Follows Pause, Resume and Retry Now for one consumer. While Redis is unavailable, the last known state applies. */
export class ControlWatcher {
  private readonly id = randomUUID();
  private readonly listeners = new Set<PauseListener>();
  private known: Controls = { pauseId: '', pause: undefined, trial: '', lateMs: 0 };
  private lastSync: Promise<unknown> = Promise.resolve();
  private stopWatching: (() => void) | undefined;
  private isStopped = false;

  constructor(private readonly options: ControlWatcherOptions) {}

  get isPaused(): boolean {
    return this.known.pause !== undefined;
  }

  /** How late messages may be because of a recent pause, ms. */
  get lateMs(): number {
    return this.known.lateMs;
  }

  /** Calls the listener at each pause and resume, until the signal aborts. */
  onChange(listener: PauseListener, signal?: AbortSignal): void {
    if (signal?.aborted) return;
    this.listeners.add(listener);
    signal?.addEventListener('abort', () => this.listeners.delete(listener), { once: true });
  }

  /** Reads the state and keeps following it. Does nothing after its first success. */
  async start(): Promise<void> {
    if (this.stopWatching) return;
    const { redis, queueId, onUnavailable } = this.options;
    const sweeper = new Sweeper(HEARTBEAT_MS, () => this.sync(), onUnavailable);
    const unsubscribe = redis.listen(redis.keys.controlsChanged(queueId), () => sweeper.request());
    const stop = () => {
      sweeper.stop();
      unsubscribe();
    };
    try {
      await this.sync();
      if (!this.isStopped) this.stopWatching ??= stop;
    } finally {
      if (this.stopWatching !== stop) stop();
    }
  }

  /** Calls are serialized: a late reply must not undo a newer state. */
  async sync(): Promise<void> {
    const next = this.lastSync.then(() => this.exchange());
    this.lastSync = next.catch(() => undefined);
    await next;
  }

  /** The consumer no longer counts as a trigger of its queue. */
  async stop(): Promise<void> {
    if (this.isStopped) return;
    this.isStopped = true;
    if (!this.stopWatching) return;
    this.stopWatching();
    await removeTrigger(this.options.redis, this.options.queueId, this.id);
  }

  private async exchange(): Promise<void> {
    const { redis, queueId, emit, onTrial } = this.options;
    while (!this.isStopped) {
      const { pauseId, trial } = this.known;
      const wasPaused = this.isPaused;
      this.known = await sendHeartbeat(redis, queueId, { id: this.id, validMs: VALID_MS, pauseId });
      const { pause } = this.known;
      if (this.known.trial !== trial) onTrial();
      if (this.isPaused !== wasPaused) {
        await Promise.all([...this.listeners].map(async (listener) => listener(this.isPaused)));
        if (pause) emit('paused', { by: pause.by, at: pause.at });
        else emit('resumed', {});
      }
      // A new pause is confirmed by another heartbeat.
      if (!pause || this.known.pauseId === pauseId) return;
    }
  }
}
