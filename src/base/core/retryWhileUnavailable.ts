import { isAgentSwarmError, UnavailableError, type AgentSwarmError } from './errors';

const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;

/**
 * How long to keep trying to record a task's outcome while Redis is unavailable, in ms. Recording it late is cheaper
 * than running the task again.
 */
export const REPORT_WAIT_MS = 300_000;

/** Thrown when a wait is interrupted because its consumer or channel is closing. */
export class ClosedError extends Error {
  override readonly name = 'ClosedError';
}

/**
 * Resolves after `ms`, or as soon as the signal aborts. Uses the global `setTimeout` because Jest's fake timers do not
 * cover `node:timers/promises`.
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

/** Timeout for closing, in ms. amqplib's `close()` waits for a reply, which a frozen server never sends. */
const CLOSE_MS = 3000;

/** Waits up to `ms` for a `close()` call to finish, and ignores any error. */
export async function closeWithTimeout(closing: Promise<unknown>, ms = CLOSE_MS): Promise<void> {
  await withTimeout(ms, closing, () => new ClosedError('no answer')).catch(() => undefined);
}

/** Returns the result of `operation`, or rejects with the error created by `late` if it takes longer than `ms`. */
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

/**
 * Runs `operation` with a signal that aborts after `ms`, or together with `parent`. It has its own timer, because on
 * Node 20 a garbage collection drops an `AbortSignal.timeout` that only `AbortSignal.any` refers to.
 */
export async function withAbortAfter<T>(
  ms: number,
  parent: AbortSignal,
  operation: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), ms).unref();
  try {
    return await operation(AbortSignal.any([parent, limit.signal]));
  } finally {
    clearTimeout(timer);
  }
}
