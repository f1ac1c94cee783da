import { isDeepStrictEqual } from 'node:util';

import type { ITriggerFunctions } from 'n8n-workflow';

import { formatError, type Servers, Sweeper } from '../../../src/internal';
import { behaviourOf } from '../forms/versions';
import {
  canRestartTriggers,
  readFailedTrigger,
  restartTriggers,
} from '../n8nInternals/instance/publication';
import { isConnectionError, probe, readServers } from './servers';
import { PUBLISH_AGAIN, StartReport, STARTS_AUTOMATICALLY } from './startReport';

export interface StartAttempt {
  readonly context: ITriggerFunctions;
  readonly queue: string | undefined;
  /** Undefined when the credentials could not be read. */
  readonly servers: Servers | undefined;
  readonly error: unknown;
}

const CHECK_MS = 3000;
/**
 * The minimum time between automatic restarts. Prevents a tight loop when the servers accept connections but startup
 * still fails, for example on a queue without a leader.
 */
const RESTART_PAUSE_MS = 60_000;
/** How long to keep reporting a failed start if the workflow's activation state cannot be read from n8n. */
const UNKNOWN_MS = 600_000;

export const canRecover = (context: ITriggerFunctions): boolean =>
  behaviourOf(context.getNode()).recoversFromFailedStart && canRestartTriggers();

export const nextStep = ({ context, error }: StartAttempt): string =>
  canRecover(context) && isConnectionError(error) ? STARTS_AUTOMATICALLY : PUBLISH_AGAIN;

function detailsOf(attempt: StartAttempt, error = attempt.error) {
  const vhost = attempt.servers?.broker?.vhost;
  return { queue: attempt.queue, vhost, reason: formatError(error), hint: nextStep(attempt) };
}

/**
 * Monitors a trigger that failed to start, for as long as n8n lists it as failed. A trigger that `canRecover` is
 * restarted when its servers accept connections again or its credential changes.
 */
export class FailedStart {
  private readonly report: StartReport;
  /** `failedAt` and `restartedAt` are monotonic timestamps in ms. */
  private failedAt = performance.now();
  private restartedAt = -Infinity;
  private isEnded = false;
  private readonly checks = new Sweeper(CHECK_MS, () => this.check());

  constructor(
    private attempt: StartAttempt,
    private readonly onEnd: () => void,
  ) {
    this.report = new StartReport(attempt.context, detailsOf(attempt));
  }

  failedAgain(attempt: StartAttempt): void {
    this.attempt = attempt;
    this.failedAt = performance.now();
    this.report.update(attempt.context, detailsOf(attempt));
  }

  end(): void {
    this.isEnded = true;
    this.checks.stop();
    this.report.end();
    this.onEnd();
  }

  private isCurrent(attempt: StartAttempt): boolean {
    return !this.isEnded && attempt === this.attempt;
  }

  private async check(): Promise<void> {
    const { attempt } = this;
    const { context } = attempt;
    const { id = '' } = context.getWorkflow();
    const state = await readFailedTrigger(id, context.getNode().id);
    if (!this.isCurrent(attempt)) return;
    const isOutdated = state === 'unknown' && performance.now() - this.failedAt > UNKNOWN_MS;
    if (state === 'over' || isOutdated) return this.end();
    if (state !== 'failed') return;
    this.report.saveExecution();
    if (!canRecover(context)) return;
    const servers = await readServers(context);
    if (!(await this.mayStartNow(attempt, servers))) return;
    await restartTriggers(id);
    this.restartedAt = performance.now();
    // Remember the current credential settings. Without this, the next check would see the same change and restart the
    // trigger again. The restarted trigger cannot be relied on to update this object: if n8n's leader has changed, the
    // trigger runs in another process.
    if (this.isCurrent(attempt)) this.attempt = { ...attempt, servers };
  }

  private async mayStartNow(attempt: StartAttempt, servers: Servers): Promise<boolean> {
    const isDue = performance.now() - this.restartedAt > RESTART_PAUSE_MS;
    const isChanged = !isDeepStrictEqual(servers, attempt.servers);
    if (!isChanged && !(isDue && isConnectionError(attempt.error))) return false;
    try {
      await probe(servers);
      return this.isCurrent(attempt);
    } catch (error) {
      // Update the report, because the cause may have changed: for example, Redis is back but RabbitMQ is still down.
      const details = detailsOf({ ...attempt, servers }, error);
      if (this.isCurrent(attempt)) this.report.update(attempt.context, details);
      return false;
    }
  }
}
