import { ClosedError } from './errors';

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
 * Runs `operation` with a signal that aborts after `ms`, or together with `parent`. Unlike `AbortSignal.timeout`, it
 * leaves no timer behind.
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
