const EVERY_MS = 15_000;

/** Writes to standard error, because a benchmark prints JSON to standard output. */
export function say(text) {
  process.stderr.write(`${text}\n`);
}

export const seconds = (sinceMs) => `${Math.round((Date.now() - sinceMs) / 1000)} s`;

/** Prints that a long step has begun, its progress every 15 s, and how long it took. */
export async function step(label, act) {
  const began = Date.now();
  say(`${label} ...`);
  const timer = setInterval(() => say(`  ${label}: ${seconds(began)} so far`), EVERY_MS);
  try {
    const result = await act();
    say(`  ${label}: done in ${seconds(began)}`);
    return result;
  } catch (error) {
    // Report the failure at once. The error's details are printed later, after all concurrent steps have ended.
    say(`  ${label}: failed after ${seconds(began)}`);
    throw error;
  } finally {
    clearInterval(timer);
  }
}
