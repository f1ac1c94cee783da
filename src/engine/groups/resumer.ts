import { backoffByAge } from '../../base/core/backoff';
import { isAgentSwarmError, messageOf, RejectedError } from '../../base/core/errors';
import { currentTime } from '../../base/core/time';
import { sleep } from '../../base/core/timers';
import type { RunHost, WaitingExecution } from '../../base/domain/host';
import type { RunEnd } from '../../base/domain/outcome';
import type { Deliver } from './joins';
import type { ResumeCause } from './resumeHealth';

/** The delay between attempts to resume an execution, by the time since its group closed. */
const BACKOFF = { share: 0.2, minMs: 250, maxMs: 60_000 };
/** How long this process skips a group that seems to belong to another n8n installation. */
const DECLINE = { ...BACKOFF, maxMs: 600_000 };
/** How long to keep trying to resume an execution that appears to have ended, in ms since its group closed. */
const GIVE_UP_MS = 600_000;
/**
 * Minimum interval between log entries about failures to resume an execution, in ms. A single cause usually affects all
 * executions, and would flood the log.
 */
const QUIET_MS = 600_000;
/**
 * How long an execution may stay suspended after n8n accepts a resume request. After that, the request counts as lost.
 */
const NO_EFFECT_MS = 10_000;
/** Maximum number of accepted resume requests that are tracked in memory. */
const MAX_ACCEPTED = 1000;
/** A resume request that takes longer goes on in the background, so that it does not hold up other groups. */
const PATIENCE_MS = 5000;

interface ResumerOptions {
  readonly host: Pick<RunHost, 'resume' | 'endOf' | 'readiness'>;
  /** Logs a failure to resume an execution. Called at most once every ten minutes. */
  failed(execution: string, error: string): void;
  /** Records the result of each resume request for alerting. `cause` is set if the request failed. */
  record?(group: string, cause: ResumeCause | undefined): Promise<void>;
}

/**
 * Returns a `Deliver` function that resumes a waiting execution once its group has closed. It retries until the
 * execution has collected the group's results.
 *
 * n8n installations see each other's groups if they share an encryption key, because they then have the same
 * installation ID. So a group with an unknown execution is skipped, never dropped. Another installation can still
 * handle the group until it expires.
 */
export function executionResumer({ host, failed, record }: ResumerOptions): Deliver {
  let quietUntil = 0;
  /** When n8n first accepted a resume request, by group ID. */
  const accepted = new Map<string, number>();
  /** The groups with a try in progress. A second request would make n8n load the execution's record once more. */
  const inFlight = new Set<string>();

  async function report(group: string, execution: string, error: unknown): Promise<void> {
    const message = messageOf(error);
    const hint = isAgentSwarmError(error) ? error.hint : undefined;
    if (performance.now() >= quietUntil) {
      quietUntil = performance.now() + QUIET_MS;
      failed(execution, hint ? `${message}. ${hint}` : message);
    }
    await record?.(group, { message, hint: hint ?? "See n8n's log." });
  }

  async function resume(group: string, waiting: WaitingExecution): Promise<void> {
    await host.resume?.(waiting);
    const since = accepted.get(group) ?? performance.now();
    if (accepted.size >= MAX_ACCEPTED) accepted.clear();
    if (host.readiness) accepted.set(group, since);
    if (performance.now() - since > NO_EFFECT_MS) throw noEffect();
    await record?.(group, undefined);
  }

  async function hasEnded({ execution }: WaitingExecution): Promise<boolean> {
    const end = await host.endOf?.(execution).catch((): RunEnd => ({ kind: 'waiting' }));
    return end?.kind !== 'waiting';
  }

  async function tryOnce(
    group: string,
    waiting: WaitingExecution,
    waitedMs: number,
  ): ReturnType<Deliver> {
    const declined = { declineMs: backoffByAge(waitedMs, DECLINE) };
    try {
      const readiness = (await host.readiness?.(waiting)) ?? 'ready';
      if (readiness === 'foreign') return declined;
      if (readiness === 'ready') await resume(group, waiting);
      if (waitedMs > GIVE_UP_MS && (await hasEnded(waiting))) return undefined;
    } catch (error) {
      // Execution IDs are not unique across n8n installations. If our execution with this ID has ended, the group may
      // belong to another installation, so leave it alone.
      if (await hasEnded(waiting)) return declined;
      await report(group, waiting.execution, error);
    }
    return backoffByAge(waitedMs, BACKOFF);
  }

  return async ({ group, waiting, closedAt }) => {
    // Nothing to resume: the execution has not called `takeGroup` yet, and will find the group closed when it does.
    if (!waiting) return undefined;
    const waitedMs = Math.max(0, currentTime() - closedAt);
    const againMs = backoffByAge(waitedMs, BACKOFF);
    if (inFlight.has(group)) return againMs;
    inFlight.add(group);
    const ended = new AbortController();
    const trying = tryOnce(group, waiting, waitedMs).finally(() => inFlight.delete(group));
    const late = sleep(PATIENCE_MS, ended.signal).then(() => againMs);
    return await Promise.race([trying, late]).finally(() => ended.abort());
  };
}

const noEffect = () =>
  new RejectedError(
    'not_found',
    'The resume request was accepted, but the execution is still suspended',
    'Check that N8N_WEBHOOK_URL points to the webhook processes of this n8n, and not to a login page.',
  );
