import { loadavg } from 'node:os';

import { defaultOf } from '../../nodes/lib/forms/versions';
import { cpuMsOf } from '../../test/support/process/childProcess';
import { Flow, startStage } from '../../test/support/workflows/shapes';
import { ai } from '../../test/support/workflows/shapes/flow';
import {
  bareAgent,
  byId,
  calculator,
  limitedModel,
} from '../../test/support/workflows/shapes/steps';
import { type OwnSwarmWorld, ROWS } from '../../test/support/n8n/swarmWorld';
import { rounded } from '../shared/benchmark';
import { endOfTasks, sendTasks, TEXT } from './tasks';
import { atVersion } from '../../test/support/nodes/nodeParameters';
import { NEWEST_VERSION } from '../../test/support/nodes/nodeVersions';

/*
 * Measures the CPU overhead of metering by alternating a metered workflow and a baseline in one n8n. A round has four
 * turns in the order metered, baseline, baseline, metered (or the inverse), which cancels drift such as a growing
 * database. Each round is one sample for the confidence interval. Most of the noise comes from the garbage collector's
 * threads, so the main thread is also reported separately.
 */

const TARGET = 0.05;
const TASKS_PER_TURN = 5;
const PREFETCH = 5;
const REQUESTS_PER_TASK = 2;
const ROW_TEXT = "={{ $('Trigger').first().json.text }}";
/**
 * Warm-up rounds, as a share of the measured rounds. Executions keep getting cheaper until V8 has optimised the hot
 * code.
 */
const WARM_UP_SHARE = 0.15;

/**
 * The workflows that the metered workflow can be compared with:
 *
 * - unmetered: Meter LLM Requests is off
 * - rate_limited: Meter LLM Requests is off, and the model is connected through Rate-Limited Chat Model
 * - version_3: the trigger has version 3, which does not prepare a retry from the failed node
 * - metered: an identical workflow, which shows the measurement noise
 */
export const BASELINES = ['unmetered', 'rate_limited', 'version_3', 'metered'] as const;
export type Baseline = (typeof BASELINES)[number];

/** An n8n with another build of the package, in which the metered workflow runs as the baseline. */
export interface OtherBuild {
  readonly world: OwnSwarmWorld;
  /** The newest node version of that build. */
  readonly version: number;
}

type Side = 'metered' | 'baseline';
/** CPU time per execution, ms. */
type CpuTime = Record<'process' | 'mainThread', number>;
type Round = Record<Side, CpuTime[]>;

const mean = (values: readonly number[]) => values.reduce((a, b) => a + b, 0) / values.length;

/** Approximates the 97.5 % quantile of Student's t distribution, for three or more degrees of freedom. */
const studentT = (degrees: number) => 1.96 + 2.4 / degrees + 3.6 / degrees ** 2;

export async function measureCpu(
  own: OwnSwarmWorld,
  rounds: number,
  baseline: Baseline,
  other?: OtherBuild,
) {
  const worlds = { metered: own, baseline: other?.world ?? own };
  const stage = await startStage(own, 'cpu');
  const stages = { metered: stage, baseline: other ? await startStage(other.world, 'cpu') : stage };
  const providers = new Set([stage.provider, stages.baseline.provider]);
  // These limits are never reached. They make the mock send rate limit headers for the limiter to process, as a real
  // provider does.
  for (const provider of providers)
    provider.configure({ requestsPerMinute: 1e6, tokensPerMinute: 1e10 });
  const kindOf = (side: Side): Baseline => (side === 'metered' ? side : baseline);
  let turns = 0;

  async function publishSide(side: Side): Promise<void> {
    const version = side === 'baseline' && (baseline === 'version_3' ? 3 : other?.version);
    // Each side has the default item shape of its node version.
    const shape = defaultOf({ typeVersion: version || NEWEST_VERSION }, 'itemShape');
    const flow = new Flow(stages[side], shape === 'task' ? TEXT : ROW_TEXT);
    const root = bareAgent(flow);
    const model = ai('Model', 'lmChatOpenAi', 1.3, { model: byId('gpt-5-mini') }, 'openAiApi');
    const parent = kindOf(side) === 'rate_limited' ? limitedModel(flow, root) : root;
    flow.attach(model, parent, 'ai_languageModel');
    calculator(flow, root);
    const meterRequests = ['metered', 'version_3'].includes(kindOf(side));
    const trigger = flow.node.trigger(`cpu-${side}`, {
      ...ROWS,
      prefetch: PREFETCH,
      meterRequests,
    });
    await flow.publish(version ? atVersion(trigger, version) : trigger);
  }

  async function cpuTime(world: OwnSwarmWorld): Promise<CpuTime> {
    const pid = world.n8n.pid('main');
    return { process: await cpuMsOf(pid), mainThread: await cpuMsOf(pid, 'main') };
  }

  async function turn(side: Side): Promise<CpuTime> {
    turns += 1;
    const [world, { provider }] = [worlds[side], stages[side]];
    const queue = `cpu-${side}`;
    const keys = Array.from({ length: TASKS_PER_TURN }, (_, index) => `${turns}-${index}`);
    const requests = keys.length * REQUESTS_PER_TASK;
    const [before, first] = [await cpuTime(world), provider.calls.length];
    await sendTasks(world, queue, keys);
    await provider.waitFor((calls) => calls.length >= first + requests, 120_000);
    const { done, counted } = await endOfTasks(world, queue, keys);
    const after = await cpuTime(world);
    if (done < keys.length || counted !== (kindOf(side) === 'unmetered' ? 0 : requests)) {
      throw new Error(`In ${queue}, ${done} tasks are done and ${counted} requests counted`);
    }
    const used = (part: keyof CpuTime) => (after[part] - before[part]) / keys.length;
    return { process: used('process'), mainThread: used('mainThread') };
  }

  async function round(index: number): Promise<Round> {
    const [outer, inner]: [Side, Side] =
      index % 2 === 0 ? ['metered', 'baseline'] : ['baseline', 'metered'];
    const times: Round = { metered: [], baseline: [] };
    for (const side of [outer, inner, inner, outer]) times[side].push(await turn(side));
    return times;
  }

  try {
    await publishSide('metered');
    await publishSide('baseline');
    const warmUp = Math.ceil(rounds * WARM_UP_SHARE);
    const all: Round[] = [];
    while (all.length < warmUp + rounds) all.push(await round(all.length));
    return summarise(all.slice(warmUp), baseline, warmUp);
  } finally {
    for (const provider of providers) await provider.stop();
  }
}

/**
 * Returns the mean CPU time per execution of both workflows, the difference, and its 95 % margin of error, all in ms.
 */
function compare(rounds: readonly Round[], part: keyof CpuTime) {
  const timesOf = (side: Side) => rounds.map((one) => mean(one[side].map((time) => time[part])));
  const [metered, baseline] = [timesOf('metered'), timesOf('baseline')];
  const differences = metered.map((time, at) => time - (baseline[at] ?? NaN));
  const added = mean(differences);
  const variance = mean(differences.map((one) => (one - added) ** 2)) / (rounds.length - 1);
  const margin = studentT(rounds.length - 1) * Math.sqrt(variance);
  return { metered: mean(metered), baseline: mean(baseline), added, margin };
}

function summarise(rounds: readonly Round[], against: Baseline, warmUp: number) {
  const { metered, baseline, added, margin } = compare(rounds, 'process');
  const main = compare(rounds, 'mainThread');
  const share = (ms: number) => rounded(ms / baseline, 4);
  const percent = (ms: number) => `${rounded((100 * ms) / baseline)} %`;
  const isMissed = against === 'unmetered' && added / baseline > TARGET;
  return {
    added_share: share(added),
    /** The 95 % confidence interval of `added_share`. */
    confidence_interval: [share(added - margin), share(added + margin)],
    ms_per_execution: { metered: rounded(metered, 2), baseline: rounded(baseline, 2) },
    main_thread: { added_ms: rounded(main.added, 2), margin_ms: rounded(main.margin, 2) },
    target: TARGET,
    settings: {
      baseline: against,
      rounds: rounds.length,
      warm_up_rounds: warmUp,
      executions_per_side: rounds.length * 2 * TASKS_PER_TURN,
      requests_per_execution: REQUESTS_PER_TASK,
      prefetch: PREFETCH,
      load_average: rounded(loadavg()[0] ?? 0),
    },
    misses: isMissed
      ? [
          `metering adds ${percent(added)} ± ${percent(margin)} of CPU; the target is ${TARGET * 100} %`,
        ]
      : [],
  };
}
