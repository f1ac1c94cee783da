import { readCostRange } from '../../src/llm/costReports/rangeReport';
import { addDays, dayIn, UTC } from '../../src/llm/spending/periods';
import { withRedis } from '../../src/base/redis/client';
import {
  agentRoot,
  calculator,
  MODEL_LINKS,
  TOOL_LINK,
} from '../../test/support/workflows/agentWorld';
import type { LlmRequest } from '../../test/support/llm/provider';
import { draft, inTurn, publish } from '../../test/support/nodes/workflowNodes';
import { rounded } from '../shared/benchmark';
import { billOf, type CostWorld, LIMIT_MS } from './world';

/** Prices in dollars per million tokens, chosen so that an agent's final report costs 20 cents. */
const PRICES = { input: 1, output: 100 };
export const OVERLAP_LIMIT_USD = 3;
const TOOL_CALL_TOKENS = 20;
export const REPORT_TOKENS = 2000;
/** Number of agents that run first, so that the token estimate learns that most responses are short. */
const WARM_UP_AGENTS = 7;
/** The mock provider holds back the agents' final responses until no request has arrived for this many ms. */
const QUIET_MS = 5000;

const isReport = ({ toolResults }: LlmRequest) => toolResults.length >= 2;

/**
 * Runs identical agents that make two short tool calls and then write a long report. The agents write their reports at
 * the same time. Together, the reports would cost several times the daily budget.
 *
 * @param maxTokens the model node's Maximum Number of Tokens
 */
export async function overlapping(world: CostWorld, agents: number, maxTokens?: number) {
  const { n8n, node, provider, redis } = world;
  const queue = maxTokens ? 'bounded' : 'unbounded';
  const since = provider.calls.length;
  const model = node.model(world.openAi);
  const options = { timeout: LIMIT_MS, ...(maxTokens && { maxTokens }) };
  const nodes = [
    node.trigger(queue, { prefetch: agents }),
    agentRoot(undefined, { text: '=task_id: {{ $json.task_id }}. Research, and write a report.' }),
    calculator(),
    node.limitedModel('', {
      prices: PRICES,
      budget: { maxCostPerDay: OVERLAP_LIMIT_USD, ifUsedUp: 'dead_letter' },
    }),
    { ...model, parameters: { ...model.parameters, options } },
  ];
  const links = [...inTurn('Trigger', 'Root'), TOOL_LINK, ...MODEL_LINKS];
  const { id } = await publish(n8n, draft(queue, nodes, links));
  provider.configure({
    usage: (request, { input }) => ({
      input,
      output: isReport(request) ? REPORT_TOKENS : TOOL_CALL_TOKENS,
    }),
  });
  await world.send(queue, WARM_UP_AGENTS);
  await world.ends(queue, WARM_UP_AGENTS);

  const gate = new QuietGate();
  provider.configure({ hold: (request) => gate.arrive(isReport(request)) });
  await world.send(queue, agents, WARM_UP_AGENTS);
  const ends = await world.ends(queue, WARM_UP_AGENTS + agents);
  provider.configure({ hold: undefined });

  const spent = billOf(world.paid(since), PRICES);
  const today = dayIn(UTC);
  const period = { kind: 'range', from: addDays(today, -1), to: today.slice(0, 7) } as const;
  const { workflows } = await withRedis(redis, (client) => readCostRange(client, period));
  const booked = workflows.find((workflow) => workflow.id === id)?.cost_usd ?? 0;
  return {
    spend_vs_limit: rounded(spent / OVERLAP_LIMIT_USD, 4),
    spent_usd: rounded(spent, 4),
    booked_vs_billed: rounded(booked / spent, 4),
    reports_at_once: gate.mostHeld,
    done: ends.filter(({ state }) => state === 'done').length,
    refused: ends.filter(({ reason }) => reason === 'budget_exceeded').length,
  };
}

/** Holds responses until requests stop arriving, so that they overlap however slow the machine is. */
class QuietGate {
  mostHeld = 0;
  private readonly held: (() => void)[] = [];
  private timer: NodeJS.Timeout | undefined;

  async arrive(isHeld: boolean): Promise<void> {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.held.splice(0).forEach((release) => release()), QUIET_MS);
    if (!isHeld) return;
    await new Promise<void>((release) => {
      this.mostHeld = Math.max(this.mostHeld, this.held.push(release));
    });
  }
}
