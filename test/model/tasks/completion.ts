import type { RunEnd } from '../../../src/base/domain/outcome';
import { fingerprint } from '../../../src/base/domain/taskBody';
import { readRepair } from '../../../src/engine/deadLetters/repairs';
import { resumeAll } from '../shared/operator';
import { settled } from '../shared/simulatedProcess';
import type { Hash } from './invariants';
import {
  bodyOf,
  isOf,
  GRACE_MS,
  LEASE_MS,
  PAUSE_MS,
  WAIT_LIMIT_MS,
  type Simulation,
} from './simulation';

/** A case that is still incomplete after this many rounds fails as non-terminating. */
const MAX_ROUNDS = 600;
/** The smallest step of the simulated clock, in ms. Twenty steps are enough to get past the longest delay. */
const MIN_PASS_MS = WAIT_LIMIT_MS / 20;
/** The longest time after a resume during which no message counts as lost, in ms. */
const CATCH_UP_MS = 65 * 60_000;
/** The ID prefix of dead letters whose message never became a task, for example because of a key conflict. */
const NEVER_A_TASK = 'dead-';

/**
 * Runs the simulation without further faults until no work is left.
 *
 * @param ends the results to give the runs, used in rotation
 */
export async function complete(simulation: Simulation, ends: readonly RunEnd[]): Promise<void> {
  const { broker } = simulation;
  let ended = 0;
  await resumeAll(simulation.redis, simulation.queueId, simulation.processes);
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    await makeAllCalls(simulation);
    const [run] = simulation.liveRuns;
    if (run?.inPlace) {
      await simulation.endInPlace(run, ends[ended++ % ends.length] as RunEnd);
    } else if (run) {
      simulation.endRun(run, ends[ended++ % ends.length] as RunEnd);
    } else if (broker.ready.length > 0) {
      simulation.process(round).take(0);
    } else {
      // Advance in stages: first let short in-process waits finish, then let a consumer poll for pending outcomes, and
      // only then let message delays and leases expire.
      await jest.advanceTimersByTimeAsync(PAUSE_MS);
      simulation.process(round).ctx.jobs.request('outcomes');
      await makeAllCalls(simulation);
      if (await isComplete(simulation)) return;
      simulation.pass(Math.max(broker.nextDue() ?? LEASE_MS + 1000, MIN_PASS_MS));
    }
  }
  const { published, processes } = simulation;
  const unacked = processes.map((process) => process.unacked.length);
  throw new Error(`never ends: ${JSON.stringify({ published, unacked, delayed: broker.delayed })}`);
}

export async function makeAllCalls(simulation: Simulation): Promise<void> {
  await settled();
  for (let round = 0; ; round += 1) {
    if (round > MAX_ROUNDS) throw new Error('a process repeats its calls without a pause');
    simulation.verify();
    const calling = simulation.processes.filter(({ calls }) => calls.length > 0);
    if (calling.length === 0) return;
    for (const process of calling) await process.step();
  }
}

/** Lets time pass until every missing message counts as lost, so that a resent task is no longer a duplicate. */
export async function waitUntilOverdue(simulation: Simulation): Promise<void> {
  simulation.pass(WAIT_LIMIT_MS + GRACE_MS);
  if (!simulation.wasPaused) return;
  await resumeAll(simulation.redis, simulation.queueId, simulation.processes);
  simulation.pass(CATCH_UP_MS);
  await makeAllCalls(simulation);
}

async function isComplete(simulation: Simulation): Promise<boolean> {
  const { broker, processes, liveRuns } = simulation;
  const messages = [broker.ready, broker.delayed, ...processes.map(({ unacked }) => unacked)];
  return (
    liveRuns.length === 0 &&
    messages.every(({ length }) => length === 0) &&
    (await simulation.pendingOutcomes()) === 0
  );
}

/** A dead letter is resolved only by a success of its own content, and always by one that came after it. */
async function findWrongMarks(simulation: Simulation, key: string, hash: Hash): Promise<string[]> {
  const { broker, invariants, published, redis, queueId } = simulation;
  const faults: string[] = [];
  for (const task of published.filter((one) => one.key === key)) {
    const digits = fingerprint(bodyOf(task)).slice(0, 16);
    const name = `${redis.keys.task(queueId, key)} ${digits}`;
    for (const { messageId = '' } of broker.deadLetters.filter((one) => isOf(one, task))) {
      const { resolved } = await readRepair(redis, { queueId, key }, messageId);
      if (resolved && !invariants.done.has(name))
        faults.push(`${messageId} is resolved without a success`);
      const hasSucceeded = hash.state === 'done' && hash.fingerprint?.startsWith(digits);
      if (
        !resolved &&
        hasSucceeded &&
        invariants.deadLetterIds.has(messageId) &&
        !simulation.hasLostRecords
      )
        faults.push(`${messageId} is not resolved, although its task has succeeded`);
    }
  }
  return faults;
}

/** Returns the violations found in a completed simulation. The list is empty if every task ended exactly once. */
export async function findFaults(simulation: Simulation): Promise<string[]> {
  const { broker, invariants, published, runs, reported } = simulation;
  const faults: string[] = [];
  const expect = (holds: boolean, fault: string) => {
    if (!holds) faults.push(fault);
  };
  for (const key of new Set(published.map((task) => task.key))) {
    const hash = await simulation.hashOf(key);
    const { state, dead_id: id, published: isPublished } = hash;
    const text = `${key} ${JSON.stringify(hash)}`;
    const hasEnded = ['done', 'dead_lettered', 'canceled'].includes(String(state));
    // If Redis lost its data, the task's record may be missing. The record may also be stuck at `running`, if a lease
    // request reached Redis after the message was settled. Accept both cases, because the next loop still checks that
    // every task ended.
    const isForgotten = simulation.wasEmptied && (state === undefined || state === 'running');
    expect(
      hasEnded || isForgotten || simulation.hasRestoredDeadLetter(key),
      `has not ended: ${text}`,
    );
    faults.push(...(await findWrongMarks(simulation, key, hash)));
    if (state !== 'dead_lettered') continue;
    expect(isPublished === '1', `the dead letter is not marked as published: ${text}`);
    const isThere = broker.deadLetters.some(({ messageId }) => messageId === id);
    expect(isThere, `has no dead letter: ${text}`);
    expect(
      simulation.announced.has(String(id)),
      `the host was not told of the dead letter: ${text}`,
    );
  }
  for (const task of published) {
    expect(simulation.hasEnded(task), `is lost: ${JSON.stringify(task)}`);
  }
  for (const { process, token, succeeded } of runs) {
    const { key } = token;
    const hasOtherContent = published.some(
      (task) => task.key === key && (task.version !== 0 || task.tenant === 'blue'),
    );
    if (simulation.wasEmptied) break;
    if (!succeeded || !process.isAlive || hasOtherContent || reported.has(key)) continue;
    const { state } = await simulation.hashOf(key);
    expect(state === 'done', `a run of ${key} succeeded, but its state is ${String(state)}`);
  }
  for (const id of broker.deadLetterIds) {
    const isKnown = invariants.deadLetterIds.has(id) || id.startsWith(NEVER_A_TASK);
    expect(isKnown, `dead letter ${id} is of a task that was not dead-lettered`);
  }
  return faults;
}
