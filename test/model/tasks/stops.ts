import assert from 'node:assert/strict';

import * as fc from 'fast-check';

import type { RunEnd } from '../../../src/base/domain/outcome';
import { cancelSwarm } from '../../../src/engine/tasks/cancel/cancelSwarm';
import { ExecutionStops, mustEnd } from '../../../src/engine/tasks/cancel/stopRequests';
import { beginExecutionScript } from '../../../src/engine/tasks/execution/runningExecution';
import { makeAllCalls } from './completion';
import { event, eventsWithoutDataLoss } from './events';
import { index } from '../shared/randomEvents';
import { LEASE_MS, type SimulatedRun, Simulation } from './simulation';

const executionOf = ({ token }: SimulatedRun): string => `${token.key}-${token.fence}`;

/**
 * Adds Cancel with Stop Execution. The rules:
 *
 * - It requests a stop for every execution of the task that has not ended, except the one that issues it.
 * - Nothing else requests a stop.
 * - No execution that it has asked to end turns the task into `done`. `Invariants` checks this.
 */
export class StopSimulation extends Simulation {
  /** For each run whose execution has begun, how many tasks had begun under its key. */
  private readonly begun = new Map<SimulatedRun, number | undefined>();
  private readonly stopped = new Set<string>();
  /** The runs whose executions have ended. A suspended execution has not. */
  private readonly ended = new Set<SimulatedRun>();

  override endRun(run: SimulatedRun, end: RunEnd): void {
    if (end.kind !== 'waiting') this.ended.add(run);
    super.endRun(run, end);
  }

  async begin(run: SimulatedRun): Promise<void> {
    if (this.begun.has(run) || run.inPlace || run.completed) return;
    const { token } = run;
    const task = this.redis.keys.task(this.queueId, token.key);
    const args = { leaseMs: LEASE_MS, execution: executionOf(run), tokens: [token] };
    const [claim] = await beginExecutionScript.run(this.redis, { tasks: [task] }, args);
    if (claim === 0) this.reported.add(token.key);
    else this.begun.set(run, this.invariants.tasksBegun.get(task));
  }

  /** Lets the running attempts exceed Task Timeout, and starts the next attempt if there is one. */
  async timeOutAndRetry(): Promise<void> {
    for (const run of this.liveRuns) await this.begin(run);
    await jest.advanceTimersByTimeAsync(26 * 60_000);
    await makeAllCalls(this);
    this.pass(this.broker.nextDue() ?? 0);
    if (this.broker.ready.length > 0) await this.take(0, 9);
    for (const run of this.liveRuns) await this.begin(run);
    assert.deepEqual(
      (await this.requested()).filter(({ token }) => !this.stopped.has(token.key)),
      [],
    );
  }

  /** @param issuer the run whose execution issues the Cancel */
  async stop(key: string, issuer?: SimulatedRun): Promise<void> {
    const { redis, queueId, invariants } = this;
    const name = redis.keys.task(queueId, key);
    const spared = issuer && this.begun.has(issuer) ? [executionOf(issuer)] : [];
    const before = await this.requested();
    this.reported.add(key);
    this.stopped.add(key);
    const executions = new ExecutionStops(spared);
    const { state } = await cancelSwarm(redis, { queueId, key }, { stop: true, executions });
    if (state === 'canceled' && spared.length === 0) invariants.finallyCanceled.add(name);
    const requested = await this.requested();
    for (const [run, task] of this.begun) {
      if (run.token.key !== key || task !== invariants.tasksBegun.get(name)) continue;
      if (run === issuer) assert.equal(requested.includes(run), before.includes(run), 'spared');
      else if (!this.ended.has(run) && !run.completed)
        assert.ok(requested.includes(run), `no stop was requested for ${executionOf(run)}`);
    }
  }

  /** Returns the runs whose executions must end. */
  async requested(): Promise<SimulatedRun[]> {
    const runs = [];
    for (const run of this.begun.keys())
      if (await mustEnd(this.redis, [run.token], executionOf(run))) runs.push(run);
    return runs;
  }
}

/** The ways in which an execution can finish its task. */
export const LATE_SUCCESSES: [
  string,
  (simulation: Simulation, run: SimulatedRun) => Promise<void>,
][] = [
  ['succeeds', (simulation, run) => simulation.end({ kind: 'succeeded' }, 9, run)],
  ['runs Task: Complete', (simulation, run) => simulation.report(run, { kind: 'complete' })],
];

function stopping(simulation: Simulation): StopSimulation {
  assert.ok(simulation instanceof StopSimulation);
  return simulation;
}

const ifRunning = ({ liveRuns }: Simulation) => liveRuns.length > 0;

const begin = event('begin an execution', ifRunning, { run: index }, (simulation, { run }) =>
  stopping(simulation).begin(simulation.run(run, simulation.liveRuns)),
);

const timeOut = event('time out, and start the next attempt', ifRunning, {}, (simulation) =>
  stopping(simulation).timeOutAndRetry(),
);

const stop = event(
  'cancel with Stop Execution',
  ({ runs }) => runs.length > 0,
  { run: index, isOwn: fc.constantFrom(false, false, true), isHeard: fc.boolean() },
  async (simulation, { run: back, isOwn, isHeard }) => {
    const run = simulation.run(back);
    await stopping(simulation).stop(run.token.key, isOwn ? run : undefined);
    await simulation.notify(isHeard);
  },
);

export const stopEvents = fc.oneof(
  { weight: 2, arbitrary: begin },
  { weight: 3, arbitrary: timeOut },
  { weight: 2, arbitrary: stop },
  { weight: 14, arbitrary: eventsWithoutDataLoss },
);
