import { isAgentSwarmError, UnavailableError, type AgentSwarmError } from './errors';

const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;

/** How long an outcome waits for Redis, ms. Reporting it late costs less than running its task again. */
export const REPORT_WAIT_MS = 300_000;

/** Thrown by functions that wait when their consumer or channel closes. */
export class ClosedError extends Error {
  override readonly name = 'ClosedError';
}

/**
 * Resolves after `ms`, or at once when the signal aborts. Not from `node:timers/promises`: tests advance the global
 * timers, and Jest does not fake that module.
 */
export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return;
  await new Promise<void>((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal?.addEventListener('abort', end, { once: true });
  });
}

export interface RetryWhileUnavailableOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * `wait` also retries when a server refuses, for problems that a person can solve, such as a missing permission or
   * queue.
   */
  readonly refused?: 'throw' | 'wait';
  /** Longest time to retry, ms. Then the last error is thrown. */
  readonly limitMs?: number;
  onUnavailable?(error: AgentSwarmError): void;
}

/**
 * Repeats `operation` while it throws UnavailableError; other errors are thrown. `operation` must be safe to repeat.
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

/** amqplib never settles a close if the connection dies before the answer. ms */
const CLOSE_MS = 3000;

/** Waits for a close, but not forever, and ignores its errors. */
export async function closeWithTimeout(closing: Promise<unknown>): Promise<void> {
  await withTimeout(CLOSE_MS, closing, () => new ClosedError('no answer')).catch(() => undefined);
}

/** The result of `operation`. Rejects with the error that `late` makes when it takes longer than `ms`. */
export async function withTimeout<T>(
  ms: number,
  operation: Promise<T>,
  late: () => Error,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const limit = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(late()), ms);
  });
  try {
    return await Promise.race([operation, limit]);
  } finally {
    clearTimeout(timer);
  }
}
