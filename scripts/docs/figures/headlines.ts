import { listTable } from './features';
import type { AllMeasured } from './measured';
import { formatted } from './section';

/** Renders the README's comparison with n8n alone. */
export function headlines(all: AllMeasured): string {
  const { rows, rpm, outage } = all.list.result.settings;
  const { batch25, builtin } = all.agents.result.rates;
  return [
    `An agent processes ${formatted(rows)} rows, and a mail is sent for each. A **mock provider** allows ${rpm} requests per minute, the store for the results is down for ${outage} s, and n8n is killed once. Everything shares two cores.`,
    listTable(all.list.result),
    'n8n alone can be faster. Its two set-ups needed a hand-built retry loop and a new start after the kill, and the batches were paced by hand. Agent Swarm finished unattended, with its default retries.',
    `Without a rate limit, short agent tasks in batches of 25 reach ${batch25} per second, against ${builtin} with n8n's RabbitMQ Trigger, which cannot batch. Both measurements use the older AI Agent version 2.2, because version 3 can mix up the tool results of a batch. [Benchmarks](docs/reference/benchmarks.md) has the methods.`,
  ].join('\n\n');
}
