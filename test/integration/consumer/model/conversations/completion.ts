import type { RunEnd } from '../../../../../src/domain/outcome';
import { WAIT_LIMIT_MS, type ChatSimulation } from './simulation';

/** Longest time without an execution or an end, ms: an expired lease, a requeued delivery and a sweep follow each other. */
const STALL_MS = 3 * 60_000;
/** The same when a run must be published again. */
const STALL_AFTER_PURGE_MS = 12 * 60_000;
/** The same when only the message at the end of a wait is left of a run. */
const STALL_AFTER_LOSS_MS = WAIT_LIMIT_MS + STALL_AFTER_PURGE_MS;
const MAX_ROUNDS = 300;

/**
 * Lets the triggers work without further faults, until each message has ended and RabbitMQ is empty.
 *
 * @param ends how the next executions end; all later ones succeed
 * @throws when a chat stalls or a guarantee is broken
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
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    await simulation.work();
    const execution = simulation.executions.find(({ state }) => state !== 'over');
    if (execution) {
      await simulation.end(execution, left.shift() ?? { kind: 'succeeded' });
      idleMs = 0;
      continue;
    }
    const open = guarantees.open.map(({ name }) => name);
    if (open.length > 0 && idleMs > stallMs) {
      throw new Error(`nothing has happened for ${idleMs} ms to ${open.join(', ')}`);
    }
    if (open.length === 0 && simulation.inBroker.length === 0) return await guarantees.verifyEnd();
    const stepMs = Math.max(3100, Math.round(idleMs / 2));
    const ms = open.length > 0 ? stepMs : Math.max(stepMs, broker.nextDue() ?? 0);
    await simulation.pass(ms);
    idleMs += ms;
  }
  const headers = simulation.inBroker.map((message) => message.headers);
  throw new Error(`RabbitMQ never becomes empty: ${JSON.stringify(headers)}`);
}
