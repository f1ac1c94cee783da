import { DAY_MS } from '../../../src/base/core/time';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { resumeAll } from '../shared/operator';
import { QUEUE_ID } from '../shared/queueData';
import { DEBOUNCE_MS, WAIT_LIMIT_MS, type ChatSimulation } from './simulation';

/**
 * How long conversations may make no progress before they count as stalled, in ms. It allows for a lease expiry, a
 * requeue delay and a periodic sweep in sequence.
 */
const STALL_MS = 3 * 60_000;
/** The stall limit after a run's message was purged from RabbitMQ and has to be republished, in ms. */
const STALL_AFTER_PURGE_MS = 12 * 60_000;
/**
 * How long conversations may make no progress after Redis has lost data, in ms. It includes the timeout for Wait nodes,
 * because the loss can leave a waiting task stuck until that timeout.
 */
const STALL_AFTER_LOSS_MS = WAIT_LIMIT_MS + STALL_AFTER_PURGE_MS;
const LONG_PAUSE_MS = 6 * 60_000;
const MAX_ROUNDS = 300;

/**
 * Runs the triggers without further faults until every message has ended and no work is left in RabbitMQ or Redis.
 *
 * @param ends the results of the next executions; all later executions succeed
 * @throws if a chat stalls or a guarantee is broken
 */
export async function complete(
  simulation: ChatSimulation,
  ends: readonly RunEnd[] = [],
): Promise<void> {
  const { guarantees, broker } = simulation;
  const left = [...ends];
  const stallMs = simulation.hasLostData
    ? STALL_AFTER_LOSS_MS
    : guarantees.hasPurgedRuns
      ? STALL_AFTER_PURGE_MS
      : STALL_MS;
  let idleMs = 0;
  await resumeAll(simulation.data.redis, QUEUE_ID, simulation.processes);
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    await simulation.work();
    const execution = simulation.executions.find(({ state }) => state !== 'over');
    if (execution) {
      await simulation.end(execution, left.shift() ?? { kind: 'succeeded' });
      idleMs = 0;
      continue;
    }
    const open = guarantees.open.map(({ name }) => name);
    if (open.length > 0 && idleMs > stallMs + pollingDelay(simulation)) {
      throw new Error(`nothing has happened for ${idleMs} ms to ${open.join(', ')}`);
    }
    const isEmpty = open.length === 0 && simulation.inBroker.length === 0;
    if (isEmpty && (await workInRedis(simulation)).length === 0)
      return await guarantees.verifyEnd();
    // While chat messages are unfinished, advance the clock gradually to detect stalls. After that, jump to the next
    // scheduled event.
    const nextMs = isEmpty ? LONG_PAUSE_MS : open.length === 0 ? (broker.nextDue() ?? 0) : 0;
    const ms = Math.max(DEBOUNCE_MS + 100, Math.round(idleMs / 2), nextMs);
    await simulation.pass(ms);
    idleMs += ms;
    if (idleMs > DAY_MS) break;
  }
  const inBroker = simulation.inBroker.map(({ headers }) => headers);
  const inRedis = await workInRedis(simulation);
  throw new Error(`work is left forever: ${JSON.stringify({ inBroker, inRedis })}`);
}

/**
 * Returns how many extra ms to allow before reporting a stall. The longer an execution has been at a Wait node, the
 * less often its trigger polls it, so its end is noticed later.
 */
function pollingDelay({ executions }: ChatSimulation): number {
  const first = executions.find(({ endAfterWait }) => endAfterWait);
  return first ? (Date.now() - first.startedAt) / 4 : 0;
}

/**
 * Returns the Redis keys that indicate unfinished work: stored chat messages, conversations that are due to run, and
 * reported outcomes that no trigger has applied yet.
 */
async function workInRedis({ data }: ChatSimulation): Promise<string[]> {
  return (await data.keys()).filter((key) =>
    /:mailbox$|^conversations$|^pending-outcomes$/.test(key),
  );
}
