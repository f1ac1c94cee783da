import { type AgentSwarmError, ClosedError, isAgentSwarmError, UnavailableError } from './errors';
import { sleep } from './timers';

const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;

/**
 * How long to keep trying to record a task's outcome while Redis is unavailable, in ms. Recording it late is cheaper
 * than running the task again.
 */
export const REPORT_WAIT_MS = 300_000;

export interface RetryWhileUnavailableOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * What to do when a server rejects the operation. `wait` keeps retrying, which suits problems that an operator can
   * fix, such as a missing permission or queue.
   */
  readonly refused?: 'throw' | 'wait';
  /** How long to keep retrying before the last error is thrown, in ms. */
  readonly limitMs?: number;
  onUnavailable?(error: AgentSwarmError): void;
}

/**
 * Retries `operation` with exponential backoff while it throws UnavailableError. Other errors are rethrown. `operation`
 * must be idempotent.
 *
 * @throws ClosedError when the signal aborts before `operation` succeeds
 */
export async function retryWhileUnavailable<T>(
  operation: () => Promise<T>,
  options: RetryWhileUnavailableOptions = {},
): Promise<T> {
  const { signal, refused = 'throw', limitMs = Infinity, onUnavailable } = options;
  const until = limitMs === Infinity ? limitMs : performance.now() + limitMs;
  for (let delay = FIRST_BACKOFF_MS; ; delay = Math.min(delay * 2, MAX_BACKOFF_MS)) {
    if (signal?.aborted) throw new ClosedError('closed');
    try {
      return await operation();
    } catch (error) {
      const wait =
        refused === 'wait' ? isAgentSwarmError(error) : error instanceof UnavailableError;
      if (!wait || performance.now() + delay > until) throw error;
      onUnavailable?.(error as AgentSwarmError);
      await sleep(delay, signal);
    }
  }
}
