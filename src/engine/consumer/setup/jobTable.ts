import { isAgentSwarmError, messageOf } from '../../../base/core/errors';
import { Jobs } from '../../../base/core/jobs';
import type { EmitEvent } from '../../../base/domain/events';

/**
 * The steps in which a consumer shuts down:
 *
 * 1. `closing`: it stops taking new work.
 * 2. `disconnected`: it has closed its channels.
 * 3. `idle`: its last execution has ended. That can be much later, because executions outlive the connection.
 */
type Phase = 'closing' | 'disconnected' | 'idle';

/** Every background job of a trigger, and the step of the shutdown at which it stops. */
const JOBS = {
  /** Publishes the next task of each conversation that is due. */
  conversations: 'closing',
  /** Adjusts the prefetch to rate limits and outages. Each session has its own job. */
  prefetch: 'closing',
  /** Tests for the end of an outage with tasks that have failed in it. */
  retrials: 'closing',
  /** Renews the loans of overflow queues, and finds those that other triggers use. Each session has its own job. */
  overflowQueues: 'closing',
  /** Notices when the task lane is empty, so that no task waits for a lost message. Each session has its own job. */
  taskLane: 'closing',

  /** Redeclares missing queues and exchanges. Deliveries that are still being settled may need them. */
  topology: 'disconnected',
  /** Follows Pause, Resume and Retry Now, and lists the trigger as active. */
  controls: 'disconnected',
  /** Follows the holds of spent budgets and quotas, and keeps the data of held tasks from expiring. */
  queueHolds: 'disconnected',
  /** Tests the holds when the workflow is published. */
  publications: 'disconnected',
  /** Cancels held children at their group's deadline. */
  heldChildren: 'disconnected',
  /** Registers the queue, and reports that it is consumed. */
  queueHeartbeat: 'disconnected',
  /** Reports which workflow consumes the queue, and warns of others. */
  workflowHeartbeat: 'disconnected',

  /** Renews the leases of running tasks. */
  leases: 'idle',
  /** Renews the n8n concurrency slots that `WaiterGate` has reserved for parents that will wait for their children. */
  waiterSlots: 'idle',
  /** Renews the permits of tenant limits. */
  tenantPermits: 'idle',
  /** Renews the reservations of the trigger's rate limit. */
  reservations: 'idle',
  /** Applies new cancellations to the deliveries that this process holds. */
  cancellations: 'idle',
  /** Wakes the deliveries that wait in this process. */
  scheduler: 'idle',
  /** Records an outage for monitoring, and releases the waiting retries when it ends. */
  outage: 'idle',
  /** Passes on the outcomes that nodes report, and settles those reported after a Wait node. */
  outcomes: 'idle',
  /** Detects the end of executions that waited at a Wait node. */
  waitNodePoller: 'idle',
  /** Stops the executions of canceled tasks. */
  executionStops: 'idle',
  /** Publishes retries early, after Retry Now or an outage. */
  releasedRetries: 'idle',
  /** Publishes the join task of each closed group. */
  joins: 'idle',
  /** Resumes executions that wait at Run in Parallel, and deletes expired files. The triggers of a process share this work. */
  resumes: 'idle',
  /** Sends pending callbacks. */
  callbacks: 'idle',
  /** Passes late callback URLs on to follow-up tasks. */
  callbackFollowers: 'idle',
  /** Writes the queue's statistics. */
  counters: 'idle',
  /** Writes the task lists and stored inputs. */
  lists: 'idle',
  /** Corrects the task lists, for example after a crash. */
  listRepair: 'idle',
} as const satisfies Record<string, Phase>;

export type JobName = keyof typeof JOBS;

export type TriggerJobs = Jobs<JobName>;

/** The jobs that run when a session has opened, to catch up on the time without a connection. */
export const ON_READY: readonly JobName[] = [
  'queueHeartbeat',
  'joins',
  'resumes',
  'releasedRetries',
  'queueHolds',
  'heldChildren',
  'conversations',
];

export const jobsUntil = (phase: Phase): JobName[] =>
  (Object.keys(JOBS) as JobName[]).filter((name) => JOBS[name] === phase);

export const redisErrorReporter =
  (emit: EmitEvent) =>
  (error: unknown): void =>
    emit('unavailable', { server: 'redis', error: messageOf(error) });

export function createJobs(emit: EmitEvent): TriggerJobs {
  const reportUnavailable = redisErrorReporter(emit);
  /** The last bug of each job. It is reported only once, because it may recur in every run. */
  const lastBugs = new Map<JobName, string>();
  return new Jobs<JobName>({
    onError(cause, job) {
      if (isAgentSwarmError(cause)) return reportUnavailable(cause);
      const message = messageOf(cause);
      if (lastBugs.get(job) === message) return;
      lastBugs.set(job, message);
      const details = (cause instanceof Error && cause.stack) || message;
      const error = `the background job "${job}" failed: ${details}`;
      emit('internal_error', { messageId: undefined, error });
    },
  });
}
