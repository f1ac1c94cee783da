import type { Script } from '../../../src/base/redis/script';

const CLOCK = "redis.call('TIME')";
/** Removes the time from the arguments before the script reads the others. */
const TAKE_TIME = 'local given_us = tonumber(table.remove(ARGV)) ';
const GIVEN_TIME = '{math.floor(given_us / 1000000), given_us % 1000000}';

const rewritten = new Map<Script, Script>();

/**
 * Rewrites a Lua script to read the time from an extra last argument (Unix time in µs) instead of calling `TIME`.
 *
 * @throws Error if the script would still read the real clock
 */
export function inGivenTime(script: Script): Script {
  let given = rewritten.get(script);
  if (!given) {
    const lua = TAKE_TIME + script.lua.replaceAll(CLOCK, GIVEN_TIME);
    if (/call\(['"]time['"]/i.test(lua)) {
      throw new Error(`${script.name} must read the clock with ${CLOCK}`);
    }
    given = { ...script, lua };
    rewritten.set(script, given);
  }
  return given;
}
