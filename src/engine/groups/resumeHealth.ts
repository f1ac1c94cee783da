import { DAY_MS, HOUR_MS } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';
import { readGroupRecord } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Detects executions that keep waiting at Run in Parallel after their tasks have finished.
 *
 * Normally a trigger resumes these executions. Each trigger records its failed resume requests, and sends heartbeats to
 * show that its n8n installation has a running trigger. If no trigger resumes an execution, n8n eventually wakes it on
 * a timer. Run in Parallel records that case.
 */

export interface ResumeCause {
  readonly message: string;
  readonly hint: string;
}

export interface ResumeProblem extends ResumeCause {
  /** Number of recently affected executions, if known. */
  readonly executions?: number;
}

export const RESUMER_HEARTBEAT_MS = 20_000;
/** Heartbeat timeout in ms, after which an n8n installation is assumed to have no running trigger. */
const SILENT_MS = 3 * RESUMER_HEARTBEAT_MS;
/** How long a problem is reported after it last occurred, in ms, unless a successful resume clears it. */
const SHOWN_MS = 600_000;
/**
 * When an execution is resumed successfully, recorded failures older than this many ms are cleared. A failed resume
 * request is retried within a minute, so an older record means that the failure has not happened again.
 */
const RETRIED_MS = 90_000;
/** TTL of the Redis keys in ms, which exceeds the longest wait of an execution. */
const TTL_MS = 7 * DAY_MS;

const NO_TRIGGER: ResumeCause = {
  message:
    'No Agent Swarm Trigger with this Redis is running in the n8n instance that owns the executions',
  hint: 'Check that its main process is running, and publish a workflow with an Agent Swarm Trigger there, on any queue.',
};

const HEALTH_KEYS = { resumers: lua.key, unattended: lua.key, failures: lua.key, cause: lua.key };

const recordScript = luaScript(__dirname, 'resumeHealth', {
  keys: HEALTH_KEYS,
  args: {
    action: lua.choice<'heartbeat' | 'suspended' | 'failed' | 'missed' | 'resumed'>(),
    installation: lua.text,
    group: lua.text,
    cause: lua.optional(lua.text),
    waitMs: lua.optional(lua.number),
  },
  constants: { SILENT_MS, SHOWN_MS, RETRIED_MS, TTL_MS },
  reply: lua.reply<0 | 1>(),
});

const readScript = luaScript(__dirname, 'readResumeHealth', {
  keys: HEALTH_KEYS,
  constants: { SILENT_MS, SHOWN_MS },
  reply:
    lua.reply<
      [failures: number, cause: string, unattended: number, silent: string[], now: string]
    >(),
});

const keysOf = ({ keys }: RedisClient) => ({
  resumers: keys.resumeHealth('resumers'),
  unattended: keys.resumeHealth('unattended'),
  failures: keys.resumeHealth('failures'),
  cause: keys.resumeHealth('cause'),
});

type Args = Parameters<typeof recordScript.run>[2];

const record = (redis: RedisClient, args: Pick<Args, 'action'> & Partial<Args>) =>
  recordScript.run(redis, keysOf(redis), { installation: '', group: '', ...args });

export async function recordResumer(redis: RedisClient, installation: string): Promise<void> {
  await record(redis, { action: 'heartbeat', installation });
}

/**
 * Records that an execution starts to wait. If the installation has no trigger, n8n's timer wakes the execution after
 * `waitMs`.
 *
 * @returns whether the installation has a trigger that can resume the execution
 */
export async function recordSuspension(
  redis: RedisClient,
  installation: string,
  waitMs: number,
): Promise<boolean> {
  return (await record(redis, { action: 'suspended', installation, waitMs })) === 1;
}

/** Records why a resume request failed or, without a `cause`, that it succeeded. */
export async function recordResume(
  redis: RedisClient,
  group: string,
  cause: ResumeCause | undefined,
): Promise<void> {
  const action = cause ? 'failed' : 'resumed';
  await record(redis, { action, group, cause: cause && JSON.stringify(cause) });
}

/**
 * Records that no trigger tried to resume an execution that waits at Run in Parallel. Trigger heartbeats alone can miss
 * this problem, because they may come from another n8n instance with the same installation ID.
 */
export async function recordMissedResume(
  redis: RedisClient,
  installation: string,
  group: string,
): Promise<void> {
  await record(redis, { action: 'missed', group, cause: JSON.stringify(NO_TRIGGER), installation });
}

/** Why executions are not being resumed; undefined when nothing is wrong. */
export async function readResumeProblem(redis: RedisClient): Promise<ResumeProblem | undefined> {
  const reply = await readScript.run(redis, keysOf(redis), {});
  const [executions, cause, unattended, silent, now] = reply;
  if (executions > 0) return { ...(JSON.parse(cause) as ResumeCause), executions };
  if (unattended > 0) return NO_TRIGGER;
  for (const installation of silent) {
    if (await hasOverdueExecution(redis, installation, Number(now))) return NO_TRIGGER;
  }
  return undefined;
}

/** Maximum number of task groups (fan-outs) to check for an overdue execution, per n8n installation. */
const SAMPLE = 20;

/**
 * Returns whether an execution is still waiting at Run in Parallel although it should have been resumed. Executions
 * that are over an hour late are ignored, because they were presumably stopped.
 */
async function hasOverdueExecution(
  redis: RedisClient,
  installation: string,
  now: number,
): Promise<boolean> {
  const { keys } = redis;
  const [from, to] = [now - HOUR_MS, now - RESUMER_HEARTBEAT_MS];
  const groups = await redis.ask((client) =>
    client.zrangebyscore(keys.joins(installation), from, to, 'LIMIT', 0, SAMPLE),
  );
  const records = await Promise.all(groups.map((id) => readGroupRecord(redis, id, 'waiting')));
  return records.some(({ waiting }) => waiting !== undefined);
}
