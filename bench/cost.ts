/**
 * Measures the cost of LLM requests made through Rate-Limited Chat Model. Uses a real n8n (queue mode, PostgreSQL, two
 * workers) and the request log of a mock provider. There are three scenarios.
 *
 * Retries: a node after the agent fails once in every fifth task. At the halfway point, one worker is killed and
 * restarted.
 * - paid_vs_needed: responses sent by the provider, divided by responses needed by the agents
 * - in_flight: requests aborted by the kill. They do not count towards paid_vs_needed
 * - priced: the share of responses whose cost was recorded
 * - booked_as_estimates: how many of the killed worker's requests were charged at an estimated cost
 *
 * Burst: many tasks make one request each, under a daily budget of one dollar. The budget is then raised, and the dead
 * letters are replayed.
 * - over_budget_share: the overspend, divided by the budget
 *
 * Overlap: parallel agents generate their final responses at the same time.
 * - overlapping.spend_vs_limit: the total spend, divided by the daily budget
 * - overlapping_without_maximum: the same scenario without Maximum Number of Tokens on the model
 *
 * Arguments:
 * - `--tasks 200`, `--limited 50`, `--agents 50`: the sizes of the three scenarios, in that order
 * - `--reuse 0`: disable Reuse Responses
 * - `--json`: print only the result
 */
import { closeIdlePublishers } from '../src/base/rabbitmq/publisher';
import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import { limited } from './cost/limited';
import { OVERLAP_LIMIT_USD, overlapping, REPORT_TOKENS } from './cost/overlapping';
import { CALLS_EACH, repeated } from './cost/repeated';
import { LATENCY_MS, ONE_FAILS_OF, startCostWorld } from './cost/world';
import { machine, readOptions } from './shared/benchmark';

const { say, json, ...options } = readOptions({ tasks: 200, limited: 50, agents: 50, reuse: 1 });

async function main(): Promise<void> {
  const world = await startCostWorld();
  try {
    const result = {
      ...(await repeated(world, options.tasks, options.reuse === 1, say)),
      ...(await limited(world, options.limited, say)),
    };
    const overlaps = {
      overlapping: await overlapping(world, options.agents, REPORT_TOKENS),
      overlapping_without_maximum: await overlapping(world, options.agents),
    };
    const settings = {
      n8n: n8nVersion(),
      rabbitmq: world.broker.version,
      mode: 'queue, PostgreSQL',
      workers: 2,
      ...options,
      calls_each: CALLS_EACH,
      fail_once: 1 / ONE_FAILS_OF,
      latency_ms: LATENCY_MS,
      overlap_limit_usd: OVERLAP_LIMIT_USD,
      ...machine(),
    };
    if (!json) [result, overlaps].forEach((figures) => console.table(figures));
    console.log(JSON.stringify({ bench: 'cost', settings, ...result, ...overlaps }));
  } finally {
    await closeIdlePublishers();
    await world.stop();
  }
}

runMain(main);
