import type { EmitEvent } from '../domain/events';
import type { RunHost } from '../domain/host';
import type { ConsumerSettings } from '../domain/settings';
import { installationId, sharedDispatcher } from '../groups/continuation';
import { JoinDispatcher, joinPublisher } from '../groups/joins';
import { executionResumer } from '../groups/resumer';
import { recordResumeFailure, recordResumeSuccess } from '../monitoring/resumeHealth';
import type { RedisClient } from '../redis/client';
import type { TaskLeases } from '../tasks/leases';
import { PendingOutcomes } from '../tasks/pendingOutcomes';
import { subscribeToOutcomes } from '../tasks/reportOutcome';
import { stoppedExecutionCheck } from '../tasks/stoppedExecutions';
import type { DeliveriesContext } from './deliveries';
import type { SettlementPart } from './settlement/createSettlement';

/* The work of a consumer that no delivery starts: outcomes that other processes report, and groups that have closed. */

interface BackgroundOptions {
  readonly settings: ConsumerSettings;
  readonly redis: RedisClient;
  readonly queue: string;
  readonly queueId: string;
  readonly host: RunHost;
  /** ID of the n8n installation. */
  readonly instance?: string;
  readonly emit: EmitEvent;
  onUnavailable(error: unknown): void;
}

export interface OutcomesPart {
  readonly pendingOutcomes: PendingOutcomes;
  stop(): void;
}

/** Passes a reported outcome to the run that holds the lease, or settles it here if the task is at a Wait node. */
export function followOutcomes(
  { settings, redis, queueId, onUnavailable }: BackgroundOptions,
  taskLeases: TaskLeases,
  { settlement, groupProgress, waitingTasks }: SettlementPart,
  settled: DeliveriesContext['settled'],
): OutcomesPart {
  const pendingOutcomes = new PendingOutcomes({
    redis,
    queueId,
    leaseMs: settings.leaseMs,
    groupProgress,
    onUnavailable,
    async settle(task, found) {
      const result = await settlement.settleWithoutRun(task, found, () => undefined);
      if (!result) return;
      settled(task.messageId, result);
      // Otherwise the task stays in the set until its next check, which may be an hour away.
      if (result.kind !== 'waiting') await waitingTasks.remove(task.key);
    },
  });
  const unsubscribe = subscribeToOutcomes(
    redis,
    queueId,
    taskLeases.owner,
    (key, fence, outcome) => {
      if (!taskLeases.deliverOutcome(key, fence, outcome)) pendingOutcomes.request();
    },
  );
  return {
    pendingOutcomes,
    stop() {
      unsubscribe();
      pendingOutcomes.stop();
    },
  };
}

export type JoinsPart = Pick<JoinDispatcher, 'request' | 'stop'>;

/** Publishes the joins of this queue, and resumes the executions of this installation that wait at Run in Parallel. */
export function dispatchJoins(
  options: BackgroundOptions,
  { publisher }: SettlementPart,
): JoinsPart {
  const { settings, redis, queue, queueId, host, instance, emit, onUnavailable } = options;
  const common = { redis, leaseMs: settings.leaseMs, onUnavailable };
  const publishJoin = joinPublisher({
    redis,
    queue,
    publish: (message, signal) => publisher.newTask(message, signal),
    joined: (group, { closed_by: by }) => emit('group_joined', { group, by }),
  });
  const dispatchers: JoinsPart[] = [
    new JoinDispatcher({ ...common, queueId, deliver: publishJoin }),
  ];
  if (host.resume && instance !== undefined) {
    const deliver = executionResumer({
      host,
      failed: (execution, error) => emit('not_resumed', { execution, error }),
      record: (group, cause) =>
        (cause
          ? recordResumeFailure(redis, group, cause)
          : recordResumeSuccess(redis, group)
        ).catch(() => undefined),
    });
    const checkSuspended = stoppedExecutionCheck(redis, host);
    dispatchers.push(
      sharedDispatcher({ ...common, queueId: installationId(instance), deliver, checkSuspended }),
    );
  }
  return {
    request: () => dispatchers.forEach((dispatcher) => dispatcher.request()),
    stop: () => dispatchers.forEach((dispatcher) => dispatcher.stop()),
  };
}
