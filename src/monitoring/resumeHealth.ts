import { DAY_MS, HOUR_MS } from '../core/time';
import type { RedisClient } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * Whether executions that wait at Run in Parallel are being resumed. Triggers send a heartbeat for their installation
 * and record failed requests; the node records when it has to rely on the host's timer. An installation is named by its
 * `installationId`.
 */

export interface ResumeCause {
  readonly message: string;
  readonly hint: string;
}

export interface ResumeProblem extends ResumeCause {
  /** Executions that were affected recently; absent when that is unknown. */
  readonly executions?: number;
}

export const RESUMER_HEARTBEAT_MS = 20_000;
/** An installation without a heartbeat for this long has no trigger, ms. */
const SILENT_MS = 3 * RESUMER_HEARTBEAT_MS;
/** How long a problem is shown after it was last seen, unless a successful request ends it, ms. */
const SHOWN_MS = 600_000;
/** A failing request is repeated within a minute, so an older failure is over, ms. */
const RETRIED_MS = 90_000;
/** Longer than any execution waits, ms. */
const TTL_MS = 7 * DAY_MS;

const NO_TRIGGER: ResumeCause = {
  message:
    'No Agent Swarm Trigger with this Redis is running in the n8n instance that owns the executions',
  hint: 'Check that its main process is running, and publish a workflow with an Agent Swarm Trigger there, on any queue.',
};

const KEY_PARTS = ['resumers', 'unattended', 'failures', 'cause'] as const;

const script = luaScript(__dirname, 'resumeHealth');

const run = (redis: RedisClient, ...args: (string | number)[]) =>
  redis.run(script, KEY_PARTS.map(redis.keys.resumeHealth), [SILENT_MS, SHOWN_MS, TTL_MS, ...args]);

export async function recordResumer(redis: RedisClient, installation: string): Promise<void> {
  await run(redis, 'heartbeat', installation);
}

/**
 * Records that an execution suspends, for at most `waitMs` if the installation has no trigger.
 *
 * @returns whether a trigger is there to resume it
 */
export async function recordSuspension(
  redis: RedisClient,
  installation: string,
  waitMs: number,
): Promise<boolean> {
  return (await run(redis, 'suspended', installation, waitMs)) === 1;
}

export async function recordResumeFailure(
  redis: RedisClient,
  group: string,
  cause: ResumeCause,
): Promise<void> {
  await run(redis, 'failed', group, JSON.stringify(cause));
}

export async function recordResumeSuccess(redis: RedisClient, group: string): Promise<void> {
  await run(redis, 'resumed', group, RETRIED_MS);
}

/**
 * Records that no trigger even tried to resume the execution of a group. If the installation has a heartbeat, that
 * comes from another n8n with the same ID.
 */
export async function recordMissedResume(
  redis: RedisClient,
  installation: string,
  group: string,
): Promise<void> {
  await run(redis, 'missed', group, JSON.stringify(NO_TRIGGER), installation);
}

type Reply = [failures: number, cause: string, unattended: number, silent: string[], now: string];

/** Why executions are not being resumed; undefined when nothing is wrong. */
export async function readResumeProblem(redis: RedisClient): Promise<ResumeProblem | undefined> {
  const [executions, cause, unattended, silent, now] = (await run(redis, 'read')) as Reply;
  if (executions > 0) return { ...(JSON.parse(cause) as ResumeCause), executions };
  if (unattended > 0) return NO_TRIGGER;
  for (const installation of silent) {
    if (await hasOverdueExecution(redis, installation, Number(now))) return NO_TRIGGER;
  }
  return undefined;
}

/** Groups that are inspected per installation. */
const SAMPLE = 20;

/** Whether a group with a waiting execution is due, and nobody takes it. Older groups belong to stopped executions. */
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
  const waiting = await Promise.all(
    groups.map((group) => {
      const [base = ''] = keys.group(group);
      return redis.ask((client) => client.hget(base, 'waiting'));
    }),
  );
  return waiting.some(Boolean);
}

/** A problem as a sentence, for the alert, the doctor and `top`. */
export const describeResumeProblem = ({ message }: ResumeProblem): string =>
  `Executions waiting at Run in Parallel are not resumed when their tasks finish, but only later by n8n's timer. ${message.replace(/\.?$/, '.')}`;
