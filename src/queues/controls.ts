import { shellCommand } from '../core/commands';
import { sleep } from '../core/retryWhileUnavailable';
import { truncate } from '../core/text';
import type { RedisClient, ScriptArgument } from '../redis/client';
import { luaScript } from '../redis/script';

/** A queue starts no tasks until it is resumed. */
export interface QueuePause {
  /** Null when it is not known who paused it. */
  readonly by: string | null;
  /** ISO time. */
  readonly at: string;
  /** Running triggers of the queue, without those of older versions, which ignore a pause. */
  readonly triggers: number;
  /** Those of them that start no more tasks. */
  readonly confirmed: number;
}

/** What a trigger has to obey. */
export interface Controls {
  /** Identifies the current pause. Empty without one. */
  readonly pauseId: string;
  readonly pause: QueuePause | undefined;
  /** Changes with each Retry Now. */
  readonly trial: string;
  /** How late messages may be because of a recent pause, ms. */
  readonly lateMs: number;
}

const MAX_NAME = 200;
/** Longer than a heartbeat interval, ms. */
const CONFIRM_MS = 8000;

/** Pausing a paused queue keeps the first author and time. */
export async function pauseQueue(
  redis: RedisClient,
  queueId: string,
  by: string | null,
): Promise<{ readonly isChanged: boolean; readonly pause: QueuePause }> {
  const { isChanged, pause } = await run(redis, queueId, 'pause', truncate(by ?? '', MAX_NAME));
  return { isChanged, pause: pause as QueuePause };
}

/**
 * Pauses a queue, and waits a few seconds for its triggers to confirm.
 *
 * @param onPaused called before the wait, unless the queue was already paused
 */
export async function pauseAndConfirm(
  redis: RedisClient,
  queueId: string,
  by: string | null,
  onPaused: () => Promise<void>,
): ReturnType<typeof pauseQueue> {
  const { isChanged, pause: first } = await pauseQueue(redis, queueId, by);
  if (isChanged) await onPaused();
  const until = performance.now() + CONFIRM_MS;
  let pause = first;
  while (pause.confirmed < pause.triggers && performance.now() < until) {
    await sleep(100);
    const now = await readPause(redis, queueId);
    if (!now) break;
    pause = now;
  }
  return { isChanged, pause };
}

export async function resumeQueue(
  redis: RedisClient,
  queueId: string,
): Promise<{ readonly isChanged: boolean }> {
  return { isChanged: (await run(redis, queueId, 'resume')).isChanged };
}

export async function readPause(
  redis: RedisClient,
  queueId: string,
): Promise<QueuePause | undefined> {
  return (await run(redis, queueId, 'read')).pause;
}

/**
 * How far a pause has taken effect, as a sentence.
 *
 * @param consumers as RabbitMQ counts them, if known. A trigger has none once it has confirmed the pause
 */
export function describePause({ triggers, confirmed }: QueuePause, consumers = 0): string {
  const own = `Paused on ${confirmed} of ${triggers} ${triggers === 1 ? 'trigger' : 'triggers'}`;
  if (confirmed === triggers && consumers > 0) {
    return `${triggers > 0 ? own : 'Paused'}, but another consumer still takes tasks: older versions ignore a pause.`;
  }
  return triggers > 0 ? `${own}.` : 'Paused. No trigger that supports pausing is running.';
}

export const pausedSince = (queue: string, { by, at }: QueuePause): string =>
  `Queue "${queue}" has been paused since ${at}${by ? `, by ${by}` : ''}.`;

export const howToResume = (queue: string): string =>
  `To resume the queue: ${shellCommand('agent-swarm queue resume', [queue], {})}`;

/** Tells the circuit breakers of a queue to start their next trial now. */
export async function requestTrial(
  redis: RedisClient,
  queueId: string,
): Promise<{ readonly triggers: number; readonly isPaused: boolean; readonly isOutage: boolean }> {
  const { triggers, pause, isOutage } = await run(redis, queueId, 'trial');
  return { triggers, isPaused: pause !== undefined, isOutage };
}

/** Reports that a trigger runs, and which pause it obeys. */
export async function sendHeartbeat(
  redis: RedisClient,
  queueId: string,
  trigger: { readonly id: string; readonly validMs: number; readonly pauseId: string },
): Promise<Controls> {
  return await run(redis, queueId, 'heartbeat', trigger.id, trigger.validMs, trigger.pauseId);
}

export async function removeTrigger(
  redis: RedisClient,
  queueId: string,
  id: string,
): Promise<void> {
  await run(redis, queueId, 'leave', id);
}

type Reply = [number, string, string, string, number, number, string, string, number];

async function run(redis: RedisClient, queueId: string, ...action: ScriptArgument[]) {
  const { keys } = redis;
  const reply = await redis.run(
    controlQueueScript,
    [keys.paused(queueId), keys.controls(queueId), keys.outage(queueId)],
    [keys.controlsChanged(queueId), ...action],
  );
  const [changed, pauseId, ms, by, triggers, confirmed, trial, lateMs, outage] = reply as Reply;
  const at = new Date(Number(ms)).toISOString();
  return {
    isChanged: changed === 1,
    pauseId,
    pause: pauseId === '' ? undefined : { by: by || null, at, triggers, confirmed },
    triggers,
    trial,
    lateMs: Number(lateMs),
    isOutage: outage === 1,
  };
}

const controlQueueScript = luaScript(__dirname, 'controlQueue');
