/**
 * Like `Promise.all`, but rejects only after every promise has settled. The other installations then stay in the cache
 * for the next attempt, and the error is the last thing printed.
 *
 * @template {readonly unknown[]} T
 * @param {readonly [...T]} running
 * @returns {Promise<{-readonly [K in keyof T]: Awaited<T[K]>}>}
 */
export async function together(running) {
  await Promise.allSettled(running);
  return await Promise.all(running);
}
