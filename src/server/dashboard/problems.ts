import type { CauseCount } from '../../deadLetters/browse';
import { type AlertCheck, checkRules } from '../../monitoring/alertRules';
import { ALERT_TYPES, monitorSchema } from '../../monitoring/settings';
import type { QueueSnapshot, Snapshot } from '../../monitoring/snapshot';
import { describeStartFailure, type StartFailure } from '../../queues/startFailures';
import type { Observation } from './observation';

/** A problem that the dashboard reports to the operator. */
export interface Problem extends Pick<
  AlertCheck,
  'id' | 'of' | 'name' | 'tenant' | 'value' | 'text' | 'hint'
> {
  /**
   * A monitor alert type, or one of these additional types:
   *
   * - `failing`: the latest executions failed, and their tasks are being retried.
   * - `missing_internal`: a feature is disabled in this n8n version.
   * - `trigger_failed`: a trigger failed to start.
   */
  readonly alert: AlertCheck['alert'] | 'failing' | 'missing_internal' | 'trigger_failed';
  /** For `trigger_failed`, the workflow that contains the trigger. */
  readonly workflowId?: string | undefined;
  /** When the problem began or, if that is unknown, when this process first saw it. */
  readonly since: Date;
  /** How many of the dead letters are known to be subtasks whose parent no longer waits. */
  readonly tooLate?: number | undefined;
  /** The most frequent cause of dead letters, or the last error. */
  readonly cause?: Pick<CauseCount, 'cause' | 'count'> | undefined;
}

const SETTINGS = monitorSchema.parse({ watch: [...ALERT_TYPES] });

/** Problems that stop tasks from running, most urgent first. Other problems only delay tasks, and are listed last. */
const SEVERE: readonly Problem['alert'][] = [
  'redis_unavailable',
  'rabbitmq_unavailable',
  'missing_internal',
  'topology_missing',
  'trigger_failed',
  'no_consumers',
  'resume_failed',
  'outage',
  'failing',
  'stalled',
  'rate_limit_blocked',
  'budget_used_up',
  'dead_letters',
];

export const isSevere = ({ alert }: Problem): boolean => SEVERE.includes(alert);

/**
 * A queue is reported as failing after this many consecutive failures, because isolated failures are normal. If the
 * queue has completed no task in the last hour, one failure is enough.
 */
const MIN_FAILURES = 3;

/** Applies the alert rules to consecutive observations. */
export class ProblemFinder {
  private previous: Snapshot | undefined;
  private since = new Map<string, Date>();

  /** Returns the current problems, most urgent first. */
  find(observation: Observation): Problem[] {
    const { snapshot, missingInternals } = observation;
    const { at: now, queues } = snapshot;
    const checks = checkRules(snapshot, SETTINGS, { snapshot: this.previous, notes: new Map() });
    const internals = missingInternals.map(
      ({ message: text, hint }) =>
        ({
          id: `missing_internal::${text}`,
          alert: 'missing_internal',
          of: 'server',
          name: 'n8n',
          text,
          hint,
          beginMs: 0,
        }) as const,
    );
    const found = [...checks.filter(({ condition }) => condition === 'problem'), ...internals].map(
      (check) => ({ ...check, since: this.since.get(check.id) ?? now }),
    );
    this.previous = snapshot;
    this.since = new Map(found.map(({ id, since }) => [id, since]));

    // Show a problem immediately, unless its rule sets a minimum duration (`beginMs`). The monitor trigger delays
    // alerts by default, but a dashboard user wants to see the current state.
    const lasting = found.filter(({ since, beginMs = 0 }) => +now - +since >= beginMs);
    const rank = (problem: Problem) =>
      isSevere(problem) ? SEVERE.indexOf(problem.alert) : SEVERE.length;
    return [
      ...lasting.flatMap((problem) => withCause(problem, observation)),
      ...(snapshot.startFailures ?? []).map(triggerFailed),
      ...queues.flatMap((queue) => failing(queue, observation)),
    ].sort((one, other) => rank(one) - rank(other));
  }
}

function triggerFailed(failure: StartFailure): Problem {
  const { workflow, node, queue, reason, hint, since } = failure;
  return {
    id: `trigger_failed:${workflow.id}:${node}`,
    alert: 'trigger_failed',
    of: queue === undefined ? 'server' : 'queue',
    name: queue ?? 'n8n',
    workflowId: workflow.id,
    text: describeStartFailure(failure),
    hint,
    since: new Date(since),
    value: 1,
    cause: { cause: reason, count: 1 },
  };
}

/**
 * Adds the cause to an outage or dead-letter problem. Returns an empty list for two problems that need no attention:
 *
 * - `dead_letters`, if all the dead letters come from executions that a user stopped.
 * - `no_consumers`, if the trigger's failure to start is already reported.
 */
function withCause(problem: Problem, { snapshot, deadLetters }: Observation): Problem[] {
  const queue = snapshot.queues.find((one) => one.queue === problem.name);
  const hasFailedTrigger = snapshot.startFailures?.some((one) => one.queue === problem.name);
  if (problem.alert === 'no_consumers' && hasFailedTrigger) return [];
  if (problem.alert === 'outage' && queue?.outage) {
    const { since, error } = queue.outage;
    return [
      {
        ...problem,
        since: new Date(since),
        cause: { cause: queue.now?.failing?.error ?? error, count: 1 },
      },
    ];
  }
  if (problem.alert !== 'dead_letters' || !queue) return [problem];
  const { stopped = 0, topCause: cause, tooLate } = deadLetters.get(queue.queueId) ?? {};
  const value = (problem.value ?? 0) - stopped;
  return value > 0
    ? [{ ...problem, value, cause, tooLate, since: new Date(cause?.first ?? problem.since) }]
    : [];
}

/**
 * Reports a queue as failing if its latest executions failed and it still has tasks. Reports nothing if an outage or a
 * dead letter already explains the failures.
 */
function failing(
  { queueId, queue, now, outage }: QueueSnapshot,
  observation: Observation,
): Problem[] {
  const { queued = 0, running = 0, retrying = 0 } = observation.taskCounts.get(queueId) ?? {};
  if (!now?.failing || queued + running + retrying === 0) return [];
  const { count, since, error } = now.failing;
  const hasSuccess = observation.lastHour.get(queueId)?.done.some((done) => done > 0) ?? false;
  const lastDeadLetter = observation.deadLetters.get(queueId)?.topCause?.last;
  const isExplained = outage !== undefined || Date.parse(lastDeadLetter ?? '') >= since.getTime();
  if (isExplained || (hasSuccess && count < MIN_FAILURES)) return [];
  return [
    {
      id: `failing::${queue}`,
      alert: 'failing',
      of: 'queue',
      name: queue,
      text: `${count === 1 ? 'The last attempt' : `The last ${count} attempts`} in "${queue}" failed.`,
      hint: 'A task is dead-lettered when it reaches Max Attempts.',
      since,
      cause: { cause: error, count },
    },
  ];
}
