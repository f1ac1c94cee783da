import type { Job } from '../../base/core/jobs';
import type { EmitEvent } from '../../base/domain/events';
import type { RunHost } from '../../base/domain/host';
import type { ConsumerSettings } from '../../base/domain/settings';
import type { RedisClient } from '../../base/redis/client';
import { installationId } from '../groups/continuation';
import { installationJob } from '../groups/installationJobs';
import { closedGroupsJob, joinPublisher } from '../groups/joins';
import { recordResume } from '../groups/resumeHealth';
import { executionResumer } from '../groups/resumer';
import { stoppedExecutionCheck } from '../tasks/cancel/stoppedParents';
import type { TaskLeases } from '../tasks/lifecycle/leases';
import { PendingOutcomes } from '../tasks/lifecycle/pendingOutcomes';
import { subscribeToOutcomes } from '../tasks/outcomes/reportOutcome';
import type { DeliveriesContext } from './delivery/deliveries';
import type { SettlementPart } from './settlement/createSettlement';
import type { SettlementPublisher } from './settlement/settlementPublisher';

/* The jobs that continue a task's work after an event in another process: a reported outcome, or the end of a group. */

interface FollowUpOptions {
  readonly settings: ConsumerSettings;
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly host: RunHost;
  /** ID of the n8n installation. */
  readonly instance?: string;
  readonly emit: EmitEvent;
}

/**
 * Follows the task outcomes that nodes report, for example with Task: Complete. If this process holds the task's lease,
 * the outcome goes to the code that is running the task. If the task is suspended at a Wait node, the job applies it.
 */
export function outcomesJob(
  { settings: { leaseMs }, redis, queueId }: FollowUpOptions,
  taskLeases: TaskLeases,
  { settlement, groupProgress, waitNodePoller }: SettlementPart,
  settled: DeliveriesContext['settled'],
): Job {
  const pendingOutcomes = new PendingOutcomes({
    redis,
    queueId,
    leaseMs,
    groupProgress,
    async settle(task, found) {
      const result = await settlement.settleWithoutRun(task, found, () => undefined);
      if (!result) return;
      settled(task.messageId, result);
      // Stop tracking the task as suspended. Otherwise its entry would remain until the next check, up to an hour
      // later.
      if (result.kind !== 'waiting') await waitNodePoller.remove(task.key);
    },
  });
  return {
    everyMs: leaseMs / 3,
    subscribe: ({ request }) =>
      subscribeToOutcomes(redis, queueId, taskLeases.owner, (key, fence, outcome) => {
        if (!taskLeases.deliverOutcome(key, fence, outcome)) request();
      }),
    run: (context) => pendingOutcomes.settleBatch(context),
  };
}

/** Publishes the join task of each closed group to this queue. */
export function joinsJob(
  { settings, redis, queueId, emit }: FollowUpOptions,
  publisher: SettlementPublisher,
): Job {
  const deliver = joinPublisher({
    redis,
    queue: settings.topology.queue,
    publish: (message, signal) => publisher.newTask(message, signal),
    joined: (group, { closed_by: by }) => emit('group_joined', { group, by }),
  });
  return closedGroupsJob({ redis, queueId, leaseMs: settings.leaseMs, deliver });
}

/** Resumes this n8n installation's executions that wait at Run in Parallel. Undefined if the host cannot resume them. */
export function resumesJob(options: FollowUpOptions): Job | undefined {
  const { settings, redis, host, instance, emit } = options;
  if (!host.resume || instance === undefined) return undefined;
  return installationJob({
    redis,
    queueId: installationId(instance),
    leaseMs: settings.leaseMs,
    checkSuspended: stoppedExecutionCheck(redis, host),
    fileStore: host.fileStore,
    deliver: executionResumer({
      host,
      failed: (execution, error) => emit('not_resumed', { execution, error }),
      record: (group, cause) => recordResume(redis, group, cause).catch(() => undefined),
    }),
  });
}
