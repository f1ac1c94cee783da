import type { RunEnd } from '../../../src/base/domain/outcome';
import { CancelSimulation } from './cancellations';
import { complete, findFaults } from './completion';
import { FileSimulation } from './files';
import { makeRepeatable } from '../shared/randomEvents';
import { openRealRedis, type RealRedis } from '../shared/redis';
import { Simulation } from './simulation';

/** Connects a test file to Redis, and returns what it needs to run simulations. */
export function useScenarios() {
  let real: RealRedis;
  beforeAll(async () => {
    real = await openRealRedis();
  });
  afterAll(async () => {
    await real.close();
  });
  beforeEach(makeRepeatable);
  afterEach(() => void jest.restoreAllMocks());

  /**
   * Runs the scenario `play` in a simulation that starts with one published task. Then checks that all tasks end without
   * further intervention.
   */
  async function expectEachTaskToEnd(
    play: (simulation: Simulation) => Promise<void>,
    ends: readonly RunEnd[] = [{ kind: 'succeeded' }],
    simulation = new Simulation(real),
  ): Promise<void> {
    try {
      if (simulation instanceof CancelSimulation)
        await simulation.send({ key: 'a', version: 0, tenant: 'red' });
      else simulation.publish({ key: 'a', version: 0 }, 'a0-first');
      await play(simulation);
      await complete(simulation, ends);
      expect(await findFaults(simulation)).toEqual([]);
      if (simulation instanceof FileSimulation)
        expect(await simulation.findUnreleased()).toEqual([]);
    } finally {
      await simulation.remove();
    }
  }

  return { realRedis: () => real, expectEachTaskToEnd };
}
