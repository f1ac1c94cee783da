import { setImmediate } from 'node:timers/promises';

/*
 * A loop over a long list shares its process with other workflows, and with the heartbeats of connections and leases.
 * Awaiting a promise that is already resolved lets none of them run.
 */

/** How long a loop may hold the event loop, in ms. */
const SLICE_MS = 20;

/** Returns a function for a loop to await in each pass. It yields to the event loop whenever a time slice is used up. */
export function timeSlices(): () => Promise<void> | undefined {
  let endsAt = performance.now() + SLICE_MS;
  const next = async (): Promise<void> => {
    await setImmediate();
    endsAt = performance.now() + SLICE_MS;
  };
  return () => (performance.now() < endsAt ? undefined : next());
}

/** Like `Array.map`, but lets other work run in between. */
export async function mapYielding<From, To>(
  items: readonly From[],
  map: (item: From, index: number) => To,
): Promise<To[]> {
  const yieldIfDue = timeSlices();
  const mapped: To[] = [];
  for (const [index, item] of items.entries()) {
    mapped.push(map(item, index));
    await yieldIfDue();
  }
  return mapped;
}
