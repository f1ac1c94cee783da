import { setTimeout as delay } from 'node:timers/promises';

import { delayQueueName } from '../../src/base/domain/names';
import { delayLevel } from '../../src/base/rabbitmq/delayQueues';
import { counted } from '../../src/base/core/format';
import type { Progress } from './progress';
import { POISON } from './references';
import type { World } from './world';

const CHECK_EVERY_MS = 400;
/**
 * How long the demo waits without progress before giving up. n8n needs up to a minute to restart on a busy machine, and
 * a real provider may be slow.
 */
const MAX_IDLE_MS = { standIn: 180_000, real: 300_000 };
/**
 * Maximum wait for the delay queues to drain once all work is done. Duplicate tasks pass through a delay queue before
 * they are dropped. On a shared server the delay queues may never be empty.
 */
const MAX_COPIES_MS = 60_000;
/** Grace period after the last visible result, in which the final executions finish and ack their messages. */
const LAST_ACKS_MS = 5000;
/**
 * The delay queues to watch. Long delays are excluded, because an execution that enters n8n's waiting state leaves a
 * message that is delayed for days.
 */
const DELAY_QUEUES = Array.from({ length: delayLevel(MAX_COPIES_MS) + 1 }, (_, level) =>
  delayQueueName(level, 'ordinary'),
);

/**
 * Shows the progress until all work is done.
 *
 * @returns a message when the work stopped before it was done
 */
export async function watch(
  world: World,
  progress: Progress,
  signal: AbortSignal,
): Promise<string | undefined> {
  const maxIdleMs = world.standIn ? MAX_IDLE_MS.standIn : MAX_IDLE_MS.real;
  const began = performance.now();
  let before = '';
  let changedAt = began;
  let endedAt = Infinity;
  for (;;) {
    const { line, ended } = await readProgress(world);
    const now = performance.now();
    const shown = `${String(Math.round((now - began) / 1000)).padStart(4)} s  ${line}`;
    if (ended) endedAt = Math.min(endedAt, now);
    const quietMs = now - endedAt;
    if (quietMs > MAX_COPIES_MS || (quietMs > LAST_ACKS_MS && (await isQuiet(world)))) {
      progress.end(shown);
      return undefined;
    }
    progress.show(shown);
    if (line !== before) changedAt = now;
    before = line;
    if (now - changedAt > maxIdleMs) {
      progress.end(shown);
      return `There was no progress for ${maxIdleMs / 1000} s. The last lines of the n8n log:`;
    }
    await delay(CHECK_EVERY_MS, undefined, { signal });
  }
}

async function readProgress(world: World): Promise<{ line: string; ended: boolean }> {
  const { witness, heldAnswer, broker, names, documents, standIn } = world;
  const queues = Object.values(names.queues);
  const waiting = await total(queues.map((queue) => broker.ready(queue)));
  const dead = await total(queues.map((queue) => broker.ready(`${queue}.dead`)));
  const counts = [
    `${witness.distinct} of ${documents.length} documents summarised`,
    ...(standIn ? [counted(standIn.calls.length, 'LLM request')] : []),
    counted(dead, 'dead letter'),
    `${counted(waiting, 'task')} waiting`,
  ];
  // Every input ends as either a recorded result or a dead letter. Dead letters include the invalid messages (`POISON`)
  // and any documents that failed permanently.
  const settled = witness.distinct + dead >= documents.length + POISON.length && waiting === 0;
  const { caught } = heldAnswer;
  const ranAgain = caught !== undefined && (witness.counts().get(caught) ?? 0) > 1;
  return {
    line: counts.join(', '),
    ended: settled && (!standIn || (ranAgain && standIn.reports.length > 0)),
  };
}

/** Returns whether the delay queues are empty and none of their messages has just returned to a task queue. */
async function isQuiet(world: World): Promise<boolean> {
  const delayed = await total(DELAY_QUEUES.map((queue) => world.broker.ready(queue)));
  return delayed === 0 && (await readProgress(world)).ended;
}

async function total(counts: Promise<number>[]): Promise<number> {
  return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0);
}
