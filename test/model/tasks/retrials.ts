import * as fc from 'fast-check';

import { Journal } from '../../../src/engine/tasks/steps/journal';
import { failAtStore, SECRET } from '../../support/engine/journals';
import { makeAllCalls } from './completion';
import { event, events } from './events';
import { UNAVAILABLE } from '../shared/operator';
import { index, mostly, weighted } from '../shared/randomEvents';
import type { RealRedis } from '../shared/redis';
import { settled } from '../shared/simulatedProcess';
import { SETTINGS, type SimulatedRun, Simulation } from './simulation';

/** Adds Quick Retries, and outages in which failed tasks run again from local copies of their retries. */
export class RetrialSimulation extends Simulation {
  constructor(real: RealRedis) {
    const retry = {
      ...SETTINGS.retry,
      retriesQuickly: true,
      baseMs: 10_000,
      maxSnoozeMs: 3_600_000,
    };
    super(real, { ...SETTINGS, retry });
  }

  /** Fails a run at its write, after it has stored its journal. */
  async failAtStore(run: SimulatedRun, wasRefused: boolean, steps: number): Promise<void> {
    const head = { rule: 'last_write', execution: String(run.token.fence), content: '' } as const;
    const journal = new Journal({
      withRedis: (operation) => operation(this.redis),
      ...{ token: run.token, secret: SECRET, head },
    });
    await failAtStore(journal, wasRefused);
    await this.end(UNAVAILABLE, steps, run);
  }

  /** Fails ten new tasks in one process, which opens its circuit. */
  async beginOutage(process: number): Promise<void> {
    for (let row = 0; row < 10; row += 1) {
      const key = `row-${row}`;
      this.publish({ key, version: 0 }, key);
      await this.take(process, 0, this.broker.ready.length - 1);
      await makeAllCalls(this);
      await this.failAtStore(this.run(), true, 0);
      await makeAllCalls(this);
    }
  }

  /** How often the task that has opened the circuit has run again. */
  get retrials(): number {
    return this.runs.filter(({ token }) => token.key === 'row-9').length - 1;
  }

  protected override taskKeys(): string[] {
    const journals = this.published.map(({ key }) => this.redis.keys.steps(this.queueId, key));
    return [...super.taskKeys(), ...journals];
  }
}

function own(simulation: Simulation): RetrialSimulation {
  if (simulation instanceof RetrialSimulation) return simulation;
  throw new Error('This event needs a RetrialSimulation');
}

const failAtWrite = event(
  'fail at a write',
  ({ liveRuns }) => liveRuns.length > 0,
  { run: index, wasRefused: mostly(true, false), steps: fc.nat({ max: 12 }) },
  (simulation, { run, wasRefused, steps }) =>
    own(simulation).failAtStore(simulation.run(run, simulation.liveRuns), wasRefused, steps),
);

const retry = event(
  'let a retrial become due',
  () => true,
  { steps: mostly(12, 0, 1, 2, 3) },
  async (simulation, { steps }) => {
    await jest.advanceTimersByTimeAsync(2100);
    await settled();
    await simulation.process(0).steps(steps);
  },
);

export const retrialEvents = fc.oneof(
  weighted(3, events),
  weighted(1, failAtWrite),
  weighted(2, retry),
);
