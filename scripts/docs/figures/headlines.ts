import { listSummary } from './lists';
import { type AllMeasured, onRelease } from './measured';
import { counted, formatted, percent } from './section';

/** Returns the paragraphs of the README's comparison with n8n alone. */
export function headlines(all: AllMeasured): string[] {
  const { result: chaos } = all.chaos;
  const { faults, lost, tenants, conversations } = chaos;
  const sent = chaos.tasks + tenants.tasks + conversations.messages;
  const repeated = chaos.effects_twice + tenants.effects_twice + conversations.effects_twice;
  const { limit_used: used, rejected_share: rejected } = all.metering.result.rate_limit;
  return [
    'For each row, an agent calls a tool and a mail is sent, with a **mock provider** on two cores. Agent Swarm has its default settings. The batches and the sub-workflows are paced by hand, with full knowledge of the provider.',
    ...listSummary(all),
    'The figures are medians: with Agent Swarm too, a crash can repeat a mail that is being sent at that moment. A hand-tuned workflow can be faster, but you must tune it, and start it again after a crash. With a fast model and no rate limit, the CPU sets the pace, and one execution per row costs much more than one per batch.',
    `In a run of ${formatted(sent)} tasks and chat messages${onRelease(all.chaos)} with ${Object.keys(faults).length} injected faults, such as killed servers and cut connections, Agent Swarm lost ${counted(lost, 'task')} and repeated ${counted(repeated, 'side effect')}. With a rate limit that it had to learn from response headers${onRelease(all.metering)}, it used ${percent(used)} of the limit, and ${percent(rejected)} of its requests were rejected. [Benchmarks](docs/reference/benchmarks.md) has the methods.`,
  ];
}
