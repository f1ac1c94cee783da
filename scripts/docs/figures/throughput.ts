import type { Results } from './measured';
import { formatted, type Section, table } from './section';

export const emptyWorkflow = ({ rates, settings }: Results['host']): Section => ({
  title: 'An empty workflow',
  sources: ['host'],
  paragraphs: [
    `One n8n in regular mode (SQLite) drains a full queue into a No Operation node. Both triggers use a prefetch of ${settings.prefetch} and acknowledge after the execution; Agent Swarm Trigger also deduplicates. The rates are medians of ${settings.rounds} rounds.`,
    `With one task per execution, Agent Swarm Trigger reaches ${(rates.batch1 / rates.builtin).toFixed(2)} times the rate of n8n's RabbitMQ Trigger. The large gains come from [batches](behaviour/batches.md), which spread n8n's cost per execution over many tasks.`,
  ],
  chart: {
    title: 'Tasks per second, empty workflow',
    bars: [
      { label: "n8n's RabbitMQ Trigger", value: rates.builtin },
      { label: 'Agent Swarm, Batch Size 1', value: rates.batch1, own: true },
      { label: 'Batch Size 25', value: rates.batch25, own: true },
      { label: 'Batch Size 100', value: rates.batch100, own: true },
    ],
  },
});

export const agentsInBatches = ({ rates, cpu_ms: cpu, settings }: Results['agents']): Section => ({
  title: 'Agents in batches',
  sources: ['agents'],
  paragraphs: [
    `One n8n in regular mode runs the example \`agent-batches.json\`, and the same agent behind n8n's RabbitMQ Trigger, which cannot batch. The agent is AI Agent 2.2, an older version that [batches with tools need](behaviour/batches.md). Both use a prefetch of ${settings.prefetch}. The mock provider responds in 0.5 to 1.5 s, and ${settings.failing * 100} % of the requests fail once. The clock stops when ${100 - settings.failing * 100} % of the tasks have their response, so the rate excludes the wait for the last retries.`,
    table(
      ['Trigger', 'Tasks', 'Tasks per second', 'n8n CPU time per task'],
      [
        'Agent Swarm Trigger, Batch Size 25',
        settings.tasks.batch25,
        rates.batch25,
        `${cpu.batch25} ms`,
      ],
      ["n8n's RabbitMQ Trigger", settings.tasks.builtin, rates.builtin, `${cpu.builtin} ms`],
    ),
  ],
});

export const workers = ({ light, waiting }: Results['workers']): Section => ({
  title: 'More workers',
  sources: ['workers'],
  paragraphs: [
    'n8n runs in queue mode (PostgreSQL) with a concurrency of 10 per worker. All workers share the same cores, so adding workers mainly helps executions that wait, as they do for an LLM.',
    table(
      [
        'Workers',
        'Executions per second, waiting 5 s',
        'Executions per second, empty',
        'Main CPU time per empty execution',
        'Worker CPU time per empty execution',
      ],
      ...(['1', '2', '4'] as const).map((count) => [
        count,
        waiting[count].tasks_per_second.toFixed(1),
        light[count].tasks_per_second.toFixed(1),
        `${Math.round(light[count].main_cpu_ms)} ms`,
        `${Math.round(light[count].workers_cpu_ms)} ms`,
      ]),
    ),
  ],
});

export function webhook({ latencies, settings }: Results['webhook']): Section {
  const row = (label: string, variant: keyof typeof latencies) => [
    label,
    `${formatted(latencies[variant].p50_ms)} ms`,
    `${formatted(latencies[variant].p99_ms)} ms`,
  ];
  return {
    title: 'Sending a task from a webhook',
    sources: ['webhook'],
    paragraphs: [
      `Response times of an n8n webhook that queues one task, at a constant ${settings.rate} requests per second. Dispatch waits for RabbitMQ's publisher confirm; n8n's RabbitMQ node does not.`,
      table(
        ['Node after the webhook', 'Median', '99th percentile'],
        row('None', 'empty'),
        row('Dispatch', 'dispatch'),
        row('Dispatch with Max Queue Length', 'bounded'),
        row("n8n's RabbitMQ node", 'builtin'),
      ),
    ],
  };
}

export const httpApi = ({ spike, settings, ...intake }: Results['intake']): Section => ({
  title: 'Accepting tasks over HTTP',
  sources: ['intake'],
  paragraphs: [
    "`agent-swarm serve` queues one task per request and waits for the publisher confirm. The comparison is an n8n webhook followed by n8n's RabbitMQ node, which runs a whole execution per request. This measures how fast tasks are accepted, not how fast they run.",
    `At a constant ${formatted(settings.rate)} requests per second, the median response time was ${intake.p50_ms} ms and the 99th percentile ${intake.p99_ms} ms. A spike of ${formatted(spike.accepted + spike.refused)} requests over 200 connections took ${spike.seconds} s and ${spike.peak_memory_mb} MB of memory, with ${spike.refused} requests rejected and ${intake.lost} tasks lost.`,
  ],
  chart: {
    title: 'Accepted requests per second, one task each',
    bars: [
      { label: 'agent-swarm serve', value: intake.per_second, own: true },
      { label: 'Webhook and RabbitMQ node', value: intake.builtin_per_second },
    ],
  },
});

export function engine(
  { rates, settings, engine_redis_bytes_per_task: bytes }: Results['engine'],
  withData: Results['engineData'],
): Section {
  const row = (label: string, side: keyof typeof rates) => [
    label,
    rates[side],
    withData.rates[side],
  ];
  return {
    title: 'The engine without n8n',
    sources: ['engine', 'engineData'],
    paragraphs: [
      `One process consumes ${formatted(settings.messages)} tasks that finish immediately, with a concurrency of ${settings.prefetch}. The table shows tasks per second, as medians of ${settings.rounds} rounds. Data slows the engine down because **Store Input** masks it and stores it for the dashboard.`,
      table(
        ['Consumer', 'Reference only', `With ${withData.settings.data_bytes} bytes of data`],
        row('Agent Swarm engine, with leases and deduplication', 'engine'),
        row('BullMQ worker, with deduplication', 'bullmq'),
        row('Plain amqplib: consume and acknowledge', 'amqplib'),
      ),
      `Redis memory grew by ${formatted(bytes)} bytes per finished task, and by ${formatted(withData.engine_redis_bytes_per_task)} bytes with data. Treat this as a lower bound: these tasks use a short task ID as their key, and have no tenant, result or LLM usage.`,
    ],
  };
}
