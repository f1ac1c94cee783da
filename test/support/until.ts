import { setTimeout as delay } from 'node:timers/promises';

const PAUSE_MS = 50;
const MAX_PAUSE_MS = 500;

/**
 * Polls until `ask` returns something other than undefined or false. For states without an event.
 *
 * @param what description for the error message
 */
export function until<T>(
  what: string,
  ask: () => Promise<T | undefined | false>,
  timeoutMs = 30_000,
): Promise<T> {
  return poll(what, ask, timeoutMs, () => PAUSE_MS);
}

/**
 * Like `until`, for costly requests and lasting states. The pause grows with the time waited and with the response time,
 * because polling a busy n8n takes CPU time from the work that is awaited.
 */
export function untilWithBackoff<T>(
  what: string,
  ask: () => Promise<T | undefined | false>,
  timeoutMs = 30_000,
): Promise<T> {
  return poll(what, ask, timeoutMs, (waitedMs, responseMs) =>
    Math.min(MAX_PAUSE_MS, Math.max(PAUSE_MS, waitedMs / 5, 3 * responseMs)),
  );
}

async function poll<T>(
  what: string,
  ask: () => Promise<T | undefined | false>,
  timeoutMs: number,
  pauseAfter: (waitedMs: number, responseMs: number) => number,
): Promise<T> {
  const began = Date.now();
  for (;;) {
    const asked = Date.now();
    const answer = await ask();
    if (answer !== undefined && answer !== false) return answer;
    const now = Date.now();
    if (now - began > timeoutMs) throw new Error(`${what}: not within ${timeoutMs} ms`);
    await delay(pauseAfter(now - began, now - asked));
  }
}
