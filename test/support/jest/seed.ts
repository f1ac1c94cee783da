import { randomInt } from 'node:crypto';
import * as fc from 'fast-check';

const { AGENT_SWARM_GATE, MODEL_RUNS, MODEL_SEED } = process.env;

/**
 * The seed of every model and property test. It is fixed, so that CI runs the same cases each time. `MODEL_RUNS` picks
 * a random one, and `MODEL_SEED` reproduces a run.
 */
export const SEED = Number(MODEL_SEED ?? (MODEL_RUNS ? randomInt(2 ** 31) : 1));

/** Returns `full` in the whole suite, and a quarter of that in the gate. */
export const sizeForTier = (full: number): number =>
  AGENT_SWARM_GATE ? Math.ceil(full / 4) : full;

/** Returns how many random cases a model runs. */
export const modelRuns = (full: number): number => Number(MODEL_RUNS ?? sizeForTier(full));

// Jest loads this file before each test file (jest.config.cjs). fast-check would otherwise take its seed from the clock.
fc.configureGlobal({ seed: SEED, numRuns: Number(MODEL_RUNS ?? 100) });
