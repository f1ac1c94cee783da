const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

let watching = false;
let ending = false;
let deadline: number | undefined;

/**
 * Starts watching for SIGTERM and SIGINT. Only signals that the host application already handles are watched, because
 * adding the only listener would disable Node's default exit. Like n8n's own listeners, these fire once, so a second
 * signal terminates the process immediately.
 */
export function watchForShutdown(): void {
  if (watching) return;
  watching = true;
  const onSignal = (signal: NodeJS.Signals): void => {
    // If the host application has removed its listener, re-raise the signal so that the process still exits.
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
    ending = true;
  };
  for (const signal of SIGNALS) {
    if (process.listenerCount(signal) > 0) process.prependOnceListener(signal, onSignal);
  }
}

/** Maximum time from when the consumers have drained until the process exits, in ms, including a one-second margin. */
const EXIT_MS = 6000;

/**
 * Returns how long the process may live after its consumers have drained, in ms, or undefined if it is not shutting
 * down.
 */
export function processEndsIn(): number | undefined {
  return ending ? EXIT_MS : undefined;
}

/**
 * Returns how long a closing consumer may drain, in ms. During shutdown, all consumers share one deadline, set by the
 * first to close. n8n closes triggers sequentially within its grace period (30 s by default), so it would kill the
 * process if three triggers drained for 20 s each.
 *
 * @param now monotonic time in ms
 */
export function drainTime(drainMs: number, now: number = performance.now()): number {
  if (!ending) return drainMs;
  deadline ??= now + drainMs;
  return Math.max(0, Math.min(drainMs, deadline - now));
}
