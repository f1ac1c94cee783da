import { loadavg } from 'node:os';

import { cpuMsOf } from '../../support/childProcess';
import { quantile } from '../../support/quantile';
import { Flow, startStage } from '../../support/shapes';
import { ai } from '../../support/shapes/flow';
import { bareAgent, byId, calculator } from '../../support/shapes/steps';
import type { OwnSwarmWorld } from '../../support/swarmWorld';
import { rounded } from '../shared/benchmark';
import { endOfTasks, sendTasks, TEXT } from './tasks';

/*
 * Two workflows that differ only in Meter LLM Requests take turns in one n8n. A round is four turns in the order on, off,
 * off, on, or the reverse, which cancels drift such as a growing database. Rounds are the samples of the confidence interval.
 */

const TARGET = 0.03;
const TASKS_PER_TURN = 10;
const PREFETCH = 5;
const REQUESTS_PER_TASK = 2;
/** Until V8 has optimised the hot code, each execution is cheaper than the one before. */
const WARM_UP_SHARE = 0.15;

type Side = 'on' | 'off';
type Round = Record<Side, number>;

const mean = (values: readonly number[]) => values.reduce((a, b) => a + b, 0) / values.length;

/** Approximates the 97.5 % quantile of Student's t distribution, from three degrees of freedom on. */
const studentT = (degrees: number) => 1.96 + 2.4 / degrees + 3.6 / degrees ** 2;

/** @param isControl meters neither workflow, which shows the noise of the method */
export async function measureCpu(world: OwnSwarmWorld, rounds: number, isControl: boolean) {
  const stage = await startStage(world, 'cpu');
  const { provider } = stage;
  // The limits are never reached, but the rate limiter follows their headers, as with a real provider.
  provider.configure({ requestsPerMinute: 1e6, tokensPerMinute: 1e10 });
  const isMetered = (side: Side) => side === 'on' && !isControl;
  let turns = 0;

  async function publishSide(side: Side): Promise<void> {
    const flow = new Flow(stage, TEXT);
    const root = bareAgent(flow);
    const model = ai('Model', 'lmChatOpenAi', 1.3, { model: byId('gpt-5-mini') }, 'openAiApi');
    flow.attach(model, root, 'ai_languageModel');
    calculator(flow, root);
    const parameters = { prefetch: PREFETCH, meterRequests: isMetered(side) };
    await flow.publish(flow.node.trigger(`cpu-${side}`, parameters));
  }

  /** @returns the CPU time of n8n per execution, ms */
  async function turn(side: Side): Promise<number> {
    turns += 1;
    const queue = `cpu-${side}`;
    const keys = Array.from({ length: TASKS_PER_TURN }, (_, index) => `${turns}-${index}`);
    const requests = keys.length * REQUESTS_PER_TASK;
    const [before, first] = [await cpuMsOf(world.n8n.pid('main')), provider.calls.length];
    await sendTasks(world, queue, keys);
    await provider.waitFor((calls) => calls.length >= first + requests, 120_000);
    const { done, counted } = await endOfTasks(world, queue, keys);
    const cpuMs = (await cpuMsOf(world.n8n.pid('main'))) - before;
    if (done < keys.length || counted !== (isMetered(side) ? requests : 0)) {
      throw new Error(`In ${queue}, ${done} tasks are done and ${counted} requests counted`);
    }
    return cpuMs / keys.length;
  }

  async function round(index: number): Promise<Round> {
    const [outer, inner]: [Side, Side] = index % 2 === 0 ? ['on', 'off'] : ['off', 'on'];
    const cpuMs = { on: 0, off: 0 };
    for (const side of [outer, inner, inner, outer]) cpuMs[side] += (await turn(side)) / 2;
    return cpuMs;
  }

  try {
    await publishSide('on');
    await publishSide('off');
    const warmUp = Math.ceil(rounds * WARM_UP_SHARE);
    const all: Round[] = [];
    while (all.length < warmUp + rounds) all.push(await round(all.length));
    return summarise(all.slice(warmUp), { warm_up_rounds: warmUp, is_control: isControl });
  } finally {
    await provider.stop();
  }
}

function summarise(rounds: readonly Round[], settings: object) {
  const [on, off] = [mean(rounds.map((one) => one.on)), mean(rounds.map((one) => one.off))];
  const added = on / off - 1;
  const shares = rounds.map((one) => (one.on - one.off) / off);
  const variance = mean(shares.map((share) => (share - added) ** 2)) / (shares.length - 1);
  const margin = studentT(shares.length - 1) * Math.sqrt(variance);
  const share = (value: number) => rounded(value, 4);
  return {
    added_share: share(added),
    /** 95 %. */
    confidence_interval: [share(added - margin), share(added + margin)],
    quartiles_of_rounds: [0.25, 0.5, 0.75].map((at) => share(quantile(shares, at))),
    ms_per_execution: { metered: rounded(on, 2), unmetered: rounded(off, 2) },
    target: TARGET,
    settings: {
      rounds: rounds.length,
      executions_per_side: rounds.length * 2 * TASKS_PER_TURN,
      requests_per_execution: REQUESTS_PER_TASK,
      prefetch: PREFETCH,
      load_average: rounded(loadavg()[0] ?? 0),
      ...settings,
    },
    misses:
      added <= TARGET
        ? []
        : [`metering adds ${rounded(added * 100)} % ± ${rounded(margin * 100)} % of CPU`],
  };
}
