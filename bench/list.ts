/**
 * Runs a list job with this package and with n8n alone, each in a new n8n in regular mode. For each row, an agent with a
 * tool runs, a mail is sent, and a store is written. Every answer is checked against its row. `list/scenarios.ts` has
 * the scenarios, and `list/workflows.ts` the set-ups.
 *
 * In each round, all set-ups run one after another and get the same latencies. A ratio is a rival's time divided by ours,
 * as the median of the rounds. The serial loop runs in the first round only. Every missed target is listed in `misses`
 * and sets the exit code to 1.
 *
 * Arguments: --scenario faults (or typical, tight, instant) --rounds 3 --rows <number>
 * --only ours,loop,agent_batches,tuned_batches,sub_workflows --json (print only the result)
 */
import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import { median } from '../test/support/time/median';
import { measure, type Run } from './list/measure';
import { type Scenario, SCENARIOS } from './list/scenarios';
import { SET_UPS, type SetUp } from './list/workflows';
import { machine, readOptions, rounded } from './shared/benchmark';

const { say, only, rounds, ...options } = readOptions({
  scenario: 'faults',
  rounds: 3,
  rows: 0,
  only: Object.keys(SET_UPS).join(),
});

const MAX_PAID = 1.01;
const MAX_RATE_LIMITED = 0.005;

type Runs = Partial<Record<SetUp, Run[]>>;

/** Measures the serial loop on the scenario's sample, if it has one, and scales its time to all rows. */
async function measureLoop(scenario: Scenario): Promise<Run & { sampled_rows?: number }> {
  const { rows, loopSample = rows } = scenario;
  if (loopSample >= rows) return await measure('loop', scenario, 1);
  const run = await measure('loop', { ...scenario, rows: loopSample }, 1);
  const seconds = rounded((run.seconds * rows) / loopSample);
  return {
    ...run,
    seconds,
    seconds_to_99_percent: rounded(0.99 * seconds),
    sampled_rows: loopSample,
  };
}

/** Takes the worst round for what must never go wrong, and the median of all other figures. */
function summarise(runs: readonly Run[]) {
  const all = (name: keyof Run) => runs.map((run) => run[name] ?? 0);
  const names = Object.keys(runs[0] ?? {}) as (keyof Run)[];
  return {
    ...(Object.fromEntries(names.map((name) => [name, median(all(name))])) as Run),
    rows_done: Math.min(...all('rows_done')),
    wrong_answers: Math.max(...all('wrong_answers')),
    seconds_by_round: all('seconds'),
  };
}

function ratiosOf({ ours = [], ...rivals }: Runs): Record<string, number> {
  const ratios = Object.entries(rivals).flatMap(([name, runs]) => {
    const each = ours.map((own, at) => (runs[at] ?? runs[0] ?? own).seconds / own.seconds);
    return each.length > 0 ? [[`vs_${name}`, rounded(median(each), 3)] as const] : [];
  });
  if (ratios.length === 0) return {};
  const best = Math.min(...ratios.map(([, ratio]) => ratio));
  return { ...Object.fromEntries(ratios), vs_best_builtin: best };
}

function missesOf(scenario: Scenario, ours: Run, ratios: Record<string, number>): string[] {
  return [
    ours.rows_done < scenario.rows && 'rows were not finished',
    ours.wrong_answers > 0 && 'answers were wrong',
    ours.mails_repeated > (ours.running_at_kill ?? 0) &&
      'more mails were repeated than tasks were running at the kill',
    ours.paid_vs_needed > MAX_PAID && `paid_vs_needed exceeds ${MAX_PAID}`,
    ours.rate_limited_share > MAX_RATE_LIMITED && `rate_limited_share exceeds ${MAX_RATE_LIMITED}`,
    ...Object.entries(scenario.targets).map(
      ([name, least]) =>
        (ratios[name] ?? least) < least && `${name} is ${ratios[name]}; the target is ${least}`,
    ),
  ].filter((miss) => miss !== false);
}

async function main(): Promise<void> {
  const known = (SCENARIOS as Record<string, Scenario | undefined>)[options.scenario];
  if (!known) throw new Error(`--scenario takes one of ${Object.keys(SCENARIOS).join(', ')}`);
  const names = only.split(',') as SetUp[];
  if (!names.every((name) => name in SET_UPS))
    throw new Error(`--only takes ${Object.keys(SET_UPS).join()}`);
  const scenario = { ...known, rows: options.rows || known.rows };
  const runs: Runs = {};
  for (let round = 1; round <= rounds; round += 1) {
    for (const name of names.filter((one) => round === 1 || one !== 'loop')) {
      const run = await (name === 'loop' ? measureLoop(scenario) : measure(name, scenario, round));
      (runs[name] ??= []).push(run);
      say(`${name}, round ${round}: ${JSON.stringify(run)}`);
    }
  }
  const results = Object.fromEntries(
    Object.entries(runs).map(([name, each]) => [name, summarise(each)]),
  );
  const ratios = ratiosOf(runs);
  const misses = results.ours ? missesOf(scenario, results.ours, ratios) : [];
  const { rows, rpm, latencyMs, sigma, countsAs, tuning } = scenario;
  const settings = {
    ...{ n8n: n8nVersion(), scenario: options.scenario, rounds, rows, rpm },
    ...{ counts_as: countsAs, latency_ms: latencyMs, sigma, tuning, ...machine() },
  };
  console.log(JSON.stringify({ bench: 'list', settings, ...results, ratios, misses }));
  if (misses.length > 0) process.exitCode = 1;
}

runMain(main);
