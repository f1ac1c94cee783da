import { isAgentSwarmError, messageOf, RejectedError } from '../core/errors';
import { currentTime } from '../core/time';
import type { RunHost, WaitingExecution } from '../domain/host';
import type { RunEnd } from '../domain/outcome';
import type { ResumeCause } from '../monitoring/resumeHealth';
import type { Deliver } from './joins';

const MIN_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 60_000;
/** Longest time for which a process leaves a group to other installations before it checks again, ms. */
const MAX_DECLINE_MS = 600_000;
/** The backoff is this share of the time since the group closed. */
const BACKOFF_FACTOR = 0.2;
/** From then on the group of an execution that has ended is dropped, ms. */
const GIVE_UP_MS = 600_000;
/** One cause usually affects all executions, so it is logged once in this time, ms. */
const QUIET_MS = 600_000;
/** An execution that is still suspended this long after an accepted request did not get the request, ms. */
const NO_EFFECT_MS = 10_000;
/** Accepted requests that are remembered. */
const MAX_ACCEPTED = 1000;

interface ResumerOptions {
  readonly host: Pick<RunHost, 'resume' | 'endOf' | 'readiness'>;
  /** For the log: called at most every ten minutes. */
  failed(execution: string, error: string): void;
  /** For the alert: called after every request, with a cause if it failed. */
  record?(group: string, cause: ResumeCause | undefined): Promise<void>;
}

/**
 * Resumes the executions that wait for closed groups, until they have taken them.
 *
 * Installations with the same encryption key have the same ID, and so get each other's groups. A group whose execution
 * is not known here is declined, never dropped: it stays due for the other installations until it expires.
 */
export function executionResumer({ host, failed, record }: ResumerOptions): Deliver {
  let quietUntil = 0;
  /** When the first request for a group was accepted. */
  const accepted = new Map<string, number>();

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

  return async ({ group, waiting, closedAt }) => {
    // The execution has not asked yet, and takes the group when it does.
    if (!waiting) return undefined;
    const waitedMs = Math.max(0, currentTime() - closedAt);
    const backoff = (maxMs: number) =>
      Math.round(Math.min(Math.max(waitedMs * BACKOFF_FACTOR, MIN_BACKOFF_MS), maxMs));
    const declined = { declineMs: backoff(MAX_DECLINE_MS) };
    try {
      const readiness = (await host.readiness?.(waiting)) ?? 'ready';
      if (readiness === 'foreign') return declined;
      if (readiness === 'ready') await resume(group, waiting);
      if (waitedMs > GIVE_UP_MS && (await hasEnded(waiting))) return undefined;
    } catch (error) {
      // The execution with this ID has ended, and nothing proves that it is the one that waits.
      if (await hasEnded(waiting)) return declined;
      await report(group, waiting.execution, error);
    }
    return backoff(MAX_BACKOFF_MS);
  };
}

const noEffect = () =>
  new RejectedError(
    'not_found',
    'The resume request was accepted, but the execution is still suspended',
    'Check that N8N_WEBHOOK_URL points to the webhook processes of this n8n, and not to a login page.',
  );
