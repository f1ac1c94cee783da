import { shellCommand } from '../../base/core/commands';
import { truncate } from '../../base/core/text';
import { sleep } from '../../base/core/timers';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/** The details of a queue's pause. A paused queue starts no tasks until it is resumed. */
export interface QueuePause {
  /** Who paused the queue, or null if unknown. */
  readonly by: string | null;
  /** When the queue was paused, as an ISO 8601 timestamp. */
  readonly at: string;
  /** Number of running triggers on the queue. Other consumers, which ignore a pause, are not counted. */
  readonly triggers: number;
  /** Number of triggers that have confirmed the pause and stopped starting tasks. */
  readonly confirmed: number;
}

/** The state of a queue's operator controls (Pause and Retry Now), which its triggers must follow. */
export interface Controls {
  /** The ID of the current pause, or an empty string if the queue is not paused. */
  readonly pauseId: string;
  readonly pause: QueuePause | undefined;
  /** A token that changes each time an operator uses the Retry Now action. */
  readonly trial: string;
  /**
   * How long a recent pause of the queue may have delayed messages, in ms. It extends the grace period after which an
   * overdue message counts as lost.
   */
  readonly lateMs: number;
}

const MAX_NAME = 200;
/** How long to wait for triggers to confirm a pause. Must exceed their heartbeat interval. */
const CONFIRM_MS = 8000;

/** Pauses a queue. If it is already paused, the original user and time are kept. */
export async function pauseQueue(
  redis: RedisClient,
  queueId: string,
  by: string | null,
): Promise<{ readonly isChanged: boolean; readonly pause: QueuePause }> {
  const { isChanged, pause } = await run(redis, queueId, {
    action: 'pause',
    by: truncate(by ?? '', MAX_NAME),
  });
  return { isChanged, pause: pause as QueuePause };
}

/** Waits a few seconds for a queue's triggers to confirm its pause. */
export async function confirmPause(
  redis: RedisClient,
  queueId: string,
  first: QueuePause,
): Promise<QueuePause> {
  const until = performance.now() + CONFIRM_MS;
  let pause = first;
  while (pause.confirmed < pause.triggers && performance.now() < until) {
    await sleep(100);
    const now = await readPause(redis, queueId);
    if (!now) break;
    pause = now;
  }
  return pause;
}

export async function resumeQueue(
  redis: RedisClient,
  queueId: string,
): Promise<{ readonly isChanged: boolean }> {
  return { isChanged: (await run(redis, queueId, { action: 'resume' })).isChanged };
}

export async function readPause(
  redis: RedisClient,
  queueId: string,
): Promise<QueuePause | undefined> {
  return (await run(redis, queueId, { action: 'read' })).pause;
}

/**
 * Returns a sentence that says how many of the queue's triggers have paused.
 *
 * @param consumers RabbitMQ's consumer count, if known. A trigger that has confirmed the pause has no consumers.
 */
export function describePause({ triggers, confirmed }: QueuePause, consumers = 0): string {
  const own = `Paused on ${confirmed} of ${triggers} ${triggers === 1 ? 'trigger' : 'triggers'}`;
  if (confirmed === triggers && consumers > 0) {
    return `${triggers > 0 ? own : 'Paused'}, but another consumer still takes tasks: it does not support pausing.`;
  }
  return triggers > 0 ? `${own}.` : 'Paused. No trigger that supports pausing is running.';
}

export const pausedSince = (queue: string, { by, at }: QueuePause): string =>
  `Queue "${queue}" has been paused since ${at}${by ? `, by ${by}` : ''}.`;

export const howToResume = (queue: string): string =>
  `To resume the queue: ${shellCommand('agent-swarm queue resume', [queue], {})}`;

/** Tells the queue's circuit breakers and holds to start their next trial task immediately. */
export async function requestTrial(
  redis: RedisClient,
  queueId: string,
): Promise<{ readonly triggers: number; readonly isPaused: boolean; readonly isOutage: boolean }> {
  const { triggers, pause, isOutage } = await run(redis, queueId, { action: 'trial' });
  return { triggers, isPaused: pause !== undefined, isOutage };
}

/**
 * Records a trigger's heartbeat, including the ID of the queue pause that it has applied. Returns the queue's current
 * Pause and Retry Now state.
 */
export async function sendHeartbeat(
  redis: RedisClient,
  queueId: string,
  trigger: { readonly id: string; readonly validMs: number; readonly pauseId: string },
): Promise<Controls> {
  const { id, validMs, pauseId } = trigger;
  return await run(redis, queueId, { action: 'heartbeat', trigger: id, validMs, pauseId });
}

export async function removeTrigger(
  redis: RedisClient,
  queueId: string,
  id: string,
): Promise<void> {
  await run(redis, queueId, { action: 'leave', trigger: id });
}

type Request = Omit<Parameters<typeof controlQueueScript.run>[2], 'channel'>;

type Reply = [
  changed: 0 | 1,
  pauseId: string,
  pausedAt: string,
  by: string,
  triggers: number,
  confirmed: number,
  trial: string,
  lateMs: string,
  outage: 0 | 1,
];

async function run(redis: RedisClient, queueId: string, request: Request) {
  const { keys } = redis;
  const reply = await controlQueueScript.run(
    redis,
    { pause: keys.paused(queueId), controls: keys.controls(queueId), outage: keys.outage(queueId) },
    { channel: keys.controlsChanged(queueId), ...request },
  );
  const [changed, pauseId, ms, by, triggers, confirmed, trial, lateMs, outage] = reply;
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

const controlQueueScript = luaScript(__dirname, 'controlQueue', {
  keys: { pause: lua.key, controls: lua.key, outage: lua.key },
  args: {
    channel: lua.text,
    action: lua.choice<'read' | 'pause' | 'resume' | 'trial' | 'heartbeat' | 'leave'>(),
    by: lua.optional(lua.text),
    trigger: lua.optional(lua.text),
    validMs: lua.optional(lua.number),
    pauseId: lua.optional(lua.text),
  },
  reply: lua.reply<Reply>(),
});
