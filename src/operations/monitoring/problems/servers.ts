import { sentence } from '../../../base/core/format';
import { describeStartFailure } from '../../../engine/queues/startFailures';
import { MAX_SHARE } from '../../../base/redis/memory';
import { adviceOf } from '../../../base/domain/advice';
import { type Snapshot, type SourceStatus, usesQueues } from '../snapshot';
import { ifRecorded, isSelected, type ProblemKind } from './kind';

/** The problems of Redis, RabbitMQ and n8n. */
export const SERVER_PROBLEMS = {
  redis_unavailable: unavailable('redis', 'Redis'),
  rabbitmq_unavailable: unavailable('rabbitmq', 'RabbitMQ'),

  // At 100%, the monitor cannot store an alert, and reports Redis as unavailable instead.
  redis_full: {
    severity: 'critical',
    of: 'server',
    description: `Redis uses more than ${MAX_SHARE * 100}% of its maxmemory`,
    alert: { label: 'Redis Almost Full' },
    rule({ snapshot, snapshot: { memoryShare = 0 } }) {
      const { memoryFull: detail, freeMemory: hint } = adviceOf(usesQueues(snapshot));
      const text = `Redis uses ${Math.floor(memoryShare * 100)}% of its maxmemory.`;
      const condition = ifRecorded(snapshot, memoryShare > MAX_SHARE);
      return [{ name: 'redis', condition, text, detail, hint }];
    },
  },

  missing_internal: {
    severity: 'critical',
    of: 'server',
    description:
      'A feature, such as budgets, is off because this n8n version lacks an internal API',
    alert: { label: 'Missing n8n Internal' },
    metric: { name: 'missing_internals' },
    doctor: { level: 'problem', check: 'n8n_internals' },
    rule: ({ snapshot: { missingInternals = [] } }) =>
      missingInternals.map(({ internal: part, message: text, hint }) => {
        return { name: 'n8n', part, condition: 'problem', beginMs: 0, text, hint };
      }),
    gone: (_subject, internal) => `No n8n process reports the internal "${internal}" as missing.`,
  },

  trigger_failed: {
    severity: 'critical',
    of: 'queue',
    description: 'The trigger of a published workflow failed to start',
    alert: { label: 'Trigger Failed' },
    metric: { name: 'triggers_failed' },
    doctor: { level: 'problem', check: 'trigger_failed' },
    queueStatus: 'Trigger failed',
    rule: ({ snapshot: { startFailures = [] }, settings }) =>
      startFailures
        .filter(({ queue }) => queue === undefined || isSelected(settings.queues, queue))
        .map((failure) => ({
          name: failure.queue ?? '',
          part: encodeURIComponent(`"${failure.node}" in workflow ${failure.workflow.id ?? ''}`),
          vhost: failure.vhost,
          workflowId: failure.workflow.id,
          condition: 'problem',
          text: describeStartFailure(failure),
          detail: sentence(failure.reason),
          hint: failure.hint,
          since: new Date(failure.since),
        })),
    gone: (_subject, trigger) =>
      `The trigger ${decodeURIComponent(trigger)} no longer reports a failed start.`,
  },

  resume_failed: {
    severity: 'critical',
    of: 'server',
    description: 'Executions that wait at Run in Parallel are not resumed when their tasks end',
    alert: { label: 'Resume Failed', unit: 'Executions' },
    metric: { name: 'resume_failed' },
    doctor: { level: 'problem', check: 'resume_failed' },
    rule: ({ snapshot, snapshot: { resumeProblem: problem } }) => [
      {
        name: 'n8n',
        condition: ifRecorded(snapshot, problem),
        value: problem?.executions,
        text: problem
          ? "Executions waiting at Run in Parallel are not resumed when their tasks finish, but only later by n8n's timer."
          : 'No execution at Run in Parallel is failing to resume.',
        detail: problem && sentence(problem.message),
        hint: problem?.hint ?? '',
      },
    ],
  },
} satisfies Record<string, ProblemKind>;

function unavailable(name: 'redis' | 'rabbitmq', label: string) {
  return {
    severity: 'critical',
    of: 'server',
    description: 'The server does not respond or rejects the login',
    alert: { label: `${label} Unavailable` },
    doctor: { level: 'problem', check: name, source: label },
    rule({ snapshot }) {
      const source = snapshot.sources[name];
      if (!source) return [];
      const hint = remedyFor(snapshot, source);
      if (source.ok) return [{ name, condition: 'ok', text: `${label} is available.`, hint }];
      const text = source.isMissing ? source.error : `${label} is unavailable: ${source.error}`;
      return [{ name, condition: 'problem', text, hint }];
    },
    gone: () => `${label} is not configured, and no queue is known.`,
  } satisfies ProblemKind;
}

function remedyFor(snapshot: Snapshot, source: SourceStatus): string {
  const check = 'Check that the server is running and reachable.';
  if (!source.ok && source.isMissing)
    return "Queued tasks and dead letters are not monitored. Set RABBITMQ_URL for the dashboard and the CLI, and RabbitMQ Hosts in the monitor's credential. If you have given up queues, switch to a new Redis Key Prefix, under which costs start again at $0.";
  if (!source.ok && snapshot.sources.redis.ok && snapshot.queues.length === 0)
    return `${check} If you use only budgets and rate limits, you need no RabbitMQ: set only REDIS_URL, such as redis://localhost, for the dashboard and the CLI, and leave RabbitMQ Hosts empty in the credential.`;
  return `${check} ${adviceOf(usesQueues(snapshot)).whileUnavailable}`;
}
