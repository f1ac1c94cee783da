import type { Results } from './measured';
import { counted, formatted, missedTargets, percent, type Section, table } from './section';

export function budgets({ settings, ...cost }: Results['cost'], hold: Results['budget']): Section {
  const row = (label: string, figures: typeof cost.overlapping) => [
    label,
    percent(figures.spend_vs_limit),
    percent(figures.booked_vs_billed),
    figures.reports_at_once,
    figures.refused,
  ];
  return {
    title: 'Costs and budgets',
    sources: ['cost', 'budget'],
    paragraphs: [
      "Requests and spend are taken from the mock provider's own ledger.",
      `**A held queue.** ${formatted(hold.settings.tasks)} tasks run with a prefetch of ${hold.settings.prefetch}, under a daily budget of $${hold.held.limit_usd.toFixed(2)}. They spent $${hold.held.spent_usd.toFixed(2)} before the budget held the queue, and ${counted(hold.held.rejected_executions, 'execution')} that had already started were rejected. After the limit was raised, ${formatted(hold.released.finished_once)} tasks finished exactly once, with ${counted(hold.released.dead_letters, 'dead letter')}.`,
      'The remaining cases run in queue mode with two workers, and with Rate-Limited Chat Model. Their budgets have **When Budget Is Exhausted** set to **Dead-Letter the Task**, which is not the default.',
      `**Retries.** ${settings.tasks} agents need ${settings.calls_each} LLM requests each. A fifth of the tasks then fail once, and a worker is killed. Every retry starts at the trigger, so only the response cache saves requests. The ratio of paid to needed requests was ${cost.paid_vs_needed.toFixed(2)}. That excludes the requests that the killed worker had in flight (${cost.in_flight}), which were paid twice.`,
      `**Replay.** ${settings.limited} parallel tasks under a daily budget of $1 spent $${cost.spent_usd}, and ${cost.dead_lettered} of them were dead-lettered. After the budget was raised and the dead letters were replayed, ${cost.done_after_replay} tasks were done.`,
      `**Concurrent expensive requests.** ${settings.agents} parallel agents share a daily budget of $${settings.overlap_limit_usd}. Each makes two short tool calls and then writes a report that costs $0.20. The provider delays the reports so that they overlap.`,
      table(
        [
          'Maximum Number of Tokens',
          'Spend / budget',
          'Recorded / billed',
          'Concurrent reports',
          'Tasks rejected',
        ],
        row('2,000', cost.overlapping),
        row('Not set', cost.overlapping_without_maximum),
      ),
    ],
  };
}

export function metering({
  requests,
  shapes,
  cpu,
  rate_limit: limit,
  misses,
}: Results['metering']): Section {
  const kinds = (runs: readonly { name: string }[]) => new Set(runs.map(({ name }) => name)).size;
  const unstopped = kinds(shapes.filter(({ budget }) => !budget.stopped));
  const paidAgain = kinds(shapes.filter(({ retry }) => retry.paid_again > 0));
  const { metered, baseline } = cpu.ms_per_execution;
  return {
    title: 'Metering and rate limits',
    sources: ['metering'],
    paragraphs: [
      `**Coverage.** ${kinds(shapes)} kinds of workflow without Rate-Limited Chat Model ran in regular mode and in queue mode, including nested sub-workflows, workflow tools, long waits and approvals. The mock provider logged ${requests.answered} requests, and \`usage\` counted ${requests.counted}; both include responses with HTTP 429 or 500. A budget stopped ${kinds(shapes) - unstopped} of the ${kinds(shapes)} kinds. In ${paidAgain} kinds a retry paid again for requests that are not cached, such as images and audio.`,
      `**Rate limit.** OpenAI's "Message a Model" operation processed ${limit.tasks} tasks in ${limit.seconds} s, with a prefetch of ${limit.settings.prefetch} and a latency of ${limit.settings.latency_ms / 1000} s, against a limit of ${limit.settings.requests_per_minute} requests per minute, which was learned from the response headers alone. The limit allows ${limit.least_seconds} s at best. The provider rejected ${percent(limit.rejected_share)} of the requests, and ${percent(limit.limit_used)} of its capacity was used.`,
      `**CPU overhead.** An agent execution with two requests took ${metered.toFixed(1)} ms of n8n's CPU time with metering and ${baseline.toFixed(1)} ms without, a difference of ${percent(cpu.added_share)} (95 % confidence interval: ${cpu.confidence_interval.map(percent).join(' to ')}; ${formatted(cpu.settings.executions_per_side)} executions each, interleaved).`,
      // The paragraph above already states the CPU overhead.
      ...missedTargets(misses.filter((miss) => !cpu.misses.includes(miss))),
    ],
  };
}
