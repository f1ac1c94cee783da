import { listTimes } from './lists';
import type { AllMeasured } from './measured';

/** Renders the README's comparison with n8n alone. */
export function headlines(all: AllMeasured): string {
  const { ours, sub_workflows: rival } = all.list.result;
  const { batch25, builtin } = all.agents.result.rates;
  return [
    'For each row, an agent calls a tool and a mail is sent, with a **mock provider** on two cores. Agent Swarm has its default settings. The batches and the sub-workflows are paced by hand, with full knowledge of the provider.',
    listTimes(all),
    `n8n alone can be faster. After the crash, however, it needed a new start, and its sub-workflows repeated ${rival.mails_repeated} mails. Agent Swarm finished unattended, and repeated ${ours.mails_repeated}. With a fast model and no rate limit, the CPU sets the pace, and one execution per row costs much more than one per batch.`,
    `For such work, the trigger can batch too: short agent tasks in batches of 25 reach ${batch25} per second, against ${builtin} with n8n's RabbitMQ Trigger, which cannot batch. All batches here use the older AI Agent version 2.2, because version 3 can mix up the tool results of a batch. [Benchmarks](docs/reference/benchmarks.md) has the methods.`,
  ].join('\n\n');
}
