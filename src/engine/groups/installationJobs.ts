import { type Job, type JobContext, Jobs } from '../../base/core/jobs';
import { getOrInsert } from '../../base/core/maps';
import type { FileStore } from '../../base/domain/files';
import { GROUP_TTL_MS } from '../../base/domain/groups';
import type { RedisClient } from '../../base/redis/client';
import { DueSet, type DueSetOptions } from '../../base/redis/dueSet';
import { fileSweepJob } from '../payloads/fileSweep';
import { closedGroupsJob, type ClosedGroupsOptions } from './joins';
import { recordResumer, RESUMER_HEARTBEAT_MS } from './resumeHealth';

interface InstallationOptions extends ClosedGroupsOptions {
  /** Checks whether a suspended execution has been stopped. Called for each due member of `Keys.suspended`. */
  readonly checkSuspended: DueSetOptions['handle'];
  readonly fileStore?: FileStore | undefined;
}

/**
 * How long a process may take to check whether a suspended execution was stopped, in ms. After that, another process
 * can take over the check. The trigger's lease setting is not used here, because a stop must be noticed within a
 * minute.
 */
const SUSPENDED_LEASE_MS = 15_000;

type Trigger = Pick<InstallationOptions, 'deliver' | 'checkSuspended'> & Pick<JobContext, 'report'>;

interface Shared {
  readonly jobs: Jobs<'closedGroups' | 'suspended' | 'heartbeat' | 'files'>;
  readonly triggers: Set<Trigger>;
}

const shared = new WeakMap<RedisClient, Map<string, Shared>>();

/**
 * Returns a trigger's share in resuming an installation's waiting executions and deleting its expired files. The triggers of this process that use the
 * same Redis share one set of jobs, because hundreds of them could otherwise wake each time a group closes. The shared
 * jobs call the handlers of the oldest trigger, and stop with the last trigger.
 */
export function installationJob(options: InstallationOptions): Job {
  const { redis, queueId, deliver, checkSuspended } = options;
  const all = getOrInsert(shared, redis, () => new Map());
  return {
    run: async () => all.get(queueId)?.jobs.request('closedGroups'),
    subscribe({ report }) {
      const trigger = { deliver, checkSuspended, report };
      const { jobs, triggers } = all.get(queueId) ?? startShared(options, trigger);
      all.set(queueId, { jobs, triggers: triggers.add(trigger) });
      return () => {
        triggers.delete(trigger);
        if (triggers.size > 0) return;
        all.delete(queueId);
        void jobs.stop();
      };
    },
  };
}

function startShared(
  { redis, queueId, leaseMs, fileStore }: InstallationOptions,
  first: Trigger,
): Shared {
  const triggers = new Set<Trigger>();
  const oldest = () => [...triggers][0] ?? first;
  const jobs: Shared['jobs'] = new Jobs({ onError: (error) => oldest().report(error) });
  const set = redis.keys.suspended(queueId);
  // Only `closedGroups` reports errors, which is enough to show that Redis is unavailable.
  jobs.addAll({
    closedGroups: closedGroupsJob({
      redis,
      queueId,
      leaseMs,
      deliver: (...closed) => oldest().deliver(...closed),
    }),
    suspended: new DueSet({
      redis,
      set,
      channel: set,
      ttlMs: GROUP_TTL_MS,
      leaseMs: SUSPENDED_LEASE_MS,
      isQuiet: true,
      handle: (...due) => oldest().checkSuspended(...due),
    }),
    heartbeat: {
      everyMs: RESUMER_HEARTBEAT_MS,
      startsAtOnce: true,
      isQuiet: true,
      run: () => recordResumer(redis, queueId),
    },
    files: fileStore && fileSweepJob(redis, fileStore),
  });
  return { jobs, triggers };
}
