/**
 * Checks that the trigger meters the LLM requests of unmodified workflows in a real n8n, and measures the overhead. The
 * metered `usage` is compared with the log of a mock provider. Every missed target is listed in `misses` and sets the
 * exit code to 1.
 *
 * Results:
 *
 * - shapes: each kind of workflow ("shape") runs a plain task, a retried task, and a task with too small a budget
 * - beside_limited_model: the same checks for workflows with Rate-Limited Chat Model
 * - unmetered_shapes: workflows with requests that `usage` must list as unmetered. A version 3 trigger meters
 *   sub-workflows and resumed executions only once a node of this package has run
 * - bystanders: a Webhook calls a sub-workflow while a task with too small a budget is running it
 * - not_available: shapes that cannot run because this n8n version lacks one of their nodes
 * - cpu: the CPU time that metering adds to an agent execution, in regular mode
 * - rate_limit: a "Message a Model" node works through a backlog while the provider limits requests, in regular mode
 *
 * For each shape, `counted_vs_answered` is the number of metered requests divided by the number of provider responses.
 * Both numbers include errors, which use no tokens. Errors are also listed as `rejected` (HTTP 429) and `failed` (HTTP
 * 500).
 *
 * Arguments:
 *
 * - `--parts shapes,cpu,rate_limit`: the measurements to run
 * - `--modes regular,queue`: the n8n execution modes to test
 * - `--shapes <names>`: the shapes to run; all by default
 * - `--rounds 100`: the number of rounds in the cpu measurement
 * - `--baseline unmetered`: the workflow that the cpu measurement compares with; see `BASELINES`
 * - `--beside <folder>`: run the baseline, by default `metered`, in a second n8n with the built package in this folder
 * - `--tasks 500`: the number of tasks in the rate_limit measurement
 * - `--rpm 150`: the provider's limit in the rate_limit measurement, in requests per minute
 * - `--json`: print only the result
 */
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';

import type { INodeType } from 'n8n-workflow';

import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import {
  BESIDE_LIMITED_MODEL,
  METERED,
  SHAPE_WITNESS,
  startStage,
  UNMETERED,
} from '../test/support/workflows/shapes';
import type { Shape } from '../test/support/workflows/shapes';
import { runBystander, UNAFFECTED } from '../test/support/workflows/shapes/bystander';
import { REPOSITORY, startSwarmWorld, type OwnSwarmWorld } from '../test/support/n8n/swarmWorld';
import { type Baseline, BASELINES, measureCpu } from './metering/cpu';
import { measureRateLimit } from './metering/rateLimit';
import {
  measureMetered,
  measureShapes,
  measureUnmetered,
  type MeteredResult,
  type Mode,
  type Results,
  type UnmeteredResult,
} from './metering/shapes';
import { machine, readOptions } from './shared/benchmark';

const { say, rounds, baseline, beside, tasks, rpm, ...lists } = readOptions({
  ...{ parts: '', modes: '', shapes: '' },
  ...{ rounds: 100, baseline: '', beside: '', tasks: 500, rpm: 150 },
});

/** Parses a comma-separated option. An empty value selects all known names. */
function selected<Name extends string>(
  option: 'parts' | 'modes' | 'shapes',
  known: readonly Name[],
): readonly Name[] {
  const names = lists[option].split(',').flatMap((name) => name.trim() || []) as Name[];
  const unknown = names.filter((name) => !known.includes(name));
  if (unknown.length === 0) return names.length > 0 ? names : known;
  throw new Error(`--${option} has no ${unknown.join(', ')}. Choose from ${known.join(', ')}.`);
}

/** Runs a measurement in a fresh n8n, so that triggers from earlier measurements do not consume CPU. */
async function inWorld<T>(
  mode: Mode,
  measure: (world: OwnSwarmWorld) => Promise<T>,
  packDist = REPOSITORY,
): Promise<T> {
  const n8n = mode === 'queue' ? { mode, workers: 2 } : { mode: 'single' as const };
  const world = await startSwarmWorld({ ...n8n, packDist, witness: SHAPE_WITNESS });
  try {
    return await measure(world);
  } finally {
    await world.stop();
  }
}

async function measureAllShapes(modes: readonly Mode[], names: readonly string[]) {
  const pick = (shapes: Record<string, Shape>) =>
    Object.entries(shapes).filter(([name]) => names.includes(name));
  const empty = <Result>(): Results<Result> => ({ measured: [], notAvailable: [], broken: [] });
  const [metered, limited] = [empty<MeteredResult>(), empty<MeteredResult>()];
  const unmetered = empty<UnmeteredResult>();
  const bystanders = empty<{ misses: string[] }>();
  for (const mode of modes) {
    await inWorld(mode, async (world) => {
      const place = { world, mode, say };
      await measureShapes(place, pick(METERED), measureMetered, metered);
      await measureShapes(place, pick(BESIDE_LIMITED_MODEL), measureMetered, limited);
      await measureShapes(place, pick(UNMETERED), measureUnmetered, unmetered);
      const stage = await startStage(world, 'bystander');
      const found = await runBystander(stage).finally(() => stage.provider.stop());
      const misses = isDeepStrictEqual(found, UNAFFECTED) ? [] : [JSON.stringify(found)];
      bystanders.measured.push({ name: stage.name, mode, ...found, misses });
    });
  }
  const total = (side: 'answered' | 'counted') =>
    metered.measured.reduce((sum, { requests }) => sum + requests[side], 0);
  const groups = [metered, limited, unmetered, bystanders];
  return {
    counted_vs_answered: total('counted') / total('answered'),
    requests: { answered: total('answered'), counted: total('counted') },
    shapes: metered.measured,
    beside_limited_model: limited.measured,
    unmetered_shapes: unmetered.measured,
    bystanders: bystanders.measured,
    not_available: groups.flatMap(({ notAvailable }) => notAvailable),
    misses: groups
      .flatMap(({ measured, broken }) => [...measured, ...broken])
      .flatMap(({ name, mode, misses }) => misses.map((miss) => `${name} (${mode}): ${miss}`)),
  };
}

async function measureCpuIn(own: OwnSwarmWorld, against: Baseline) {
  if (!beside) return await measureCpu(own, rounds, against);
  const folder = resolve(beside);
  // Unlike the libraries, a node's file has the same path in every release.
  const file = `${folder}/dist/nodes/AgentSwarmTrigger/AgentSwarmTrigger.node.js`;
  const { AgentSwarmTrigger } = (await import(file)) as { AgentSwarmTrigger: new () => INodeType };
  const version = Math.max(...[new AgentSwarmTrigger().description.version].flat());
  return await inWorld(
    'regular',
    (world) => measureCpu(own, rounds, against, { world, version }),
    folder,
  );
}

async function main(): Promise<void> {
  const parts = selected('parts', ['shapes', 'cpu', 'rate_limit']);
  const modes = selected('modes', ['regular', 'queue']);
  const all = { ...METERED, ...BESIDE_LIMITED_MODEL, ...UNMETERED };
  const names = selected('shapes', Object.keys(all));
  if (!(rounds >= 4)) throw new Error('--rounds must be at least 4.');
  const against = BASELINES.find(
    (name) => name === (baseline || (beside ? 'metered' : 'unmetered')),
  );
  if (!against) throw new Error(`--baseline must be one of ${BASELINES.join(', ')}.`);

  const shapes = parts.includes('shapes') ? await measureAllShapes(modes, names) : undefined;
  const cpu = parts.includes('cpu')
    ? await inWorld('regular', (world) => measureCpuIn(world, against))
    : undefined;
  const rateLimit = parts.includes('rate_limit')
    ? await inWorld('regular', (world) => measureRateLimit(world, tasks, rpm))
    : undefined;

  const misses = [shapes, cpu, rateLimit].flatMap((part) => part?.misses ?? []);
  const settings = { n8n: n8nVersion(), parts, modes, ...machine() };
  const result = { bench: 'metering', settings, ...shapes, cpu, rate_limit: rateLimit, misses };
  // Wait for the flush: the process exits next, which would truncate a long line written to a pipe.
  await new Promise((flushed) => process.stdout.write(`${JSON.stringify(result)}\n`, flushed));
  if (misses.length === 0) return;
  console.error(`Missed targets:\n${misses.map((miss) => `- ${miss}`).join('\n')}`);
  process.exitCode = 1;
}

runMain(main);
