import { list } from '../markdown';
import type { Results } from './measured';
import { formatted, type Section, table } from './section';

const faultLabels = (spans: Results['chaos']['settings']): Record<string, string> => ({
  kill_main: "n8n's main process killed",
  kill_worker: 'A worker killed',
  freeze_main: `Main process frozen for ${spans.frozenMs / 1000} s`,
  broker_restart: 'RabbitMQ restarted',
  broker_down: `RabbitMQ killed, down for ${spans.brokerDownMs / 1000} s`,
  redis_restart: 'Redis killed and restarted with its data',
  redis_loses_data: 'Redis restarted without its data',
  cut: 'Connections reset',
  half_open: `Network silent for ${spans.halfOpenMs / 1000} s`,
  memory_alarm: `RabbitMQ memory alarm for ${spans.alarmMs / 1000} s`,
  deactivate: 'Workflows unpublished and published',
  republish: 'New workflow versions published',
  together: 'Main, worker, RabbitMQ, Redis and connections at once',
});

/**
 * Describes how long a trigger took to resume after an injected fault. If the trigger was still stalled from the
 * previous fault, says that instead.
 */
function resumed(times: Results['chaos']['resume_s'], fault: string): string {
  if (times[fault] !== null) return `${times[fault]} s`;
  const previous = Object.values(times)[Object.keys(times).indexOf(fault) - 1];
  return previous === null ? 'Still stalled from the previous fault' : 'Did not resume';
}

export function faults(own: Results['chaos'], builtin: Results['chaosBuiltin']): Section {
  const { settings, tenants, conversations, callbacks } = own;
  const labels = faultLabels(settings);
  return {
    title: 'While servers fail',
    sources: ['chaos', 'chaosBuiltin'],
    paragraphs: [
      `${own.tasks} tasks flow through n8n in queue mode with two workers, while ${Object.keys(own.faults).length} faults are injected one after another. Each task makes an HTTP request to a mock LLM and then causes a side effect. The workload is hostile by design: about 9 % of the tasks fail temporarily, 1 % fail permanently, 2 % are malformed, 2 % end their first execution in a way that n8n does not report to the trigger, and 5 % are sent twice.`,
      `Agent Swarm Trigger runs with a task timeout of ${settings.run_limit_s} s and a lease of ${settings.lease_s} s, and one of its three workflows uses batches of ${settings.batch}. n8n's RabbitMQ Trigger is set to acknowledge only after a successful execution, with ${settings.prefetch} parallel messages.`,
      table(
        ['Result', 'Agent Swarm Trigger', "n8n's RabbitMQ Trigger"],
        ['Tasks lost', own.lost, builtin.lost],
        ['Still queued or unacknowledged at the end', own.unsettled, builtin.unsettled],
        ['Dead-lettered', own.dead, builtin.dead],
        ['Repeated side effects', own.effects_twice, builtin.effects_twice],
        ['Repeated LLM requests', own.llm_calls_twice, builtin.llm_calls_twice],
      ),
      "The repeats of n8n's trigger are not all caused by the faults. It does not deduplicate, and it requeues a failed message immediately, so permanently failing tasks loop until RabbitMQ 4 drops them at its default limit of 20 deliveries. They count as lost, because the queue has no dead-letter exchange.",
      'The next table shows the time from the end of each fault to the next execution, and the repeats that the fault caused with Agent Swarm Trigger. [Delivery guarantees](behaviour/guarantees.md) explains them.',
      table(
        [
          'Fault',
          'Agent Swarm resumes after',
          "n8n's trigger resumes after",
          'Repeated side effects',
          'Repeated LLM requests',
        ],
        ...Object.entries(own.faults).map(([name, repeats]) => [
          labels[name] ?? name,
          resumed(own.resume_s, name),
          resumed(builtin.resume_s, name),
          repeats.effects_twice,
          repeats.llm_calls_twice,
        ]),
      ),
      `The Agent Swarm run carries additional load, which the counts of lost and queued tasks above include:`,
      list([
        `**${formatted(tenants.tasks)} tasks of ${tenants.tenants} tenants.** Starts above a tenant's concurrency limit: ${tenants.over_parallel_limit}; above its per-minute limit: ${tenants.over_minute_limit}. Repeated side effects: ${tenants.effects_twice}.`,
        `**${formatted(conversations.messages)} chat messages.** Out of order: ${conversations.out_of_order}. Overlapping runs: ${conversations.overlapping}. Repeated side effects: ${conversations.effects_twice}.`,
        `**${formatted(callbacks.recipients)} callbacks.** Lost when Redis lost its data: ${callbacks.lost_with_redis}; sent without their result for the same reason: ${callbacks.result_lost_with_redis}. Delivered again: ${callbacks.repeated}. Wrong: ${callbacks.wrong}.`,
      ]),
      `Repeats and limit violations that no injected fault explains: ${own.unexplained}.`,
    ],
  };
}
