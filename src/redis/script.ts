import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** A Lua script in `lua/` beside the module that runs it. Its file begins with a description of its keys, arguments and answer. */
export interface Script {
  /** The name of its file, for people and tests. Redis identifies a script by its text. */
  readonly name: string;
  readonly lua: string;
  /**
   * Whether its keys are independent tasks. While a slot of a Cluster moves, a script fails whose keys are on two
   * nodes: one with `each` is then run for each key alone, others wait until the slot has moved.
   */
  readonly each?: boolean | undefined;
}

const INCLUDE = /^-- include (\w+)\/(\w+)$/gm;

/**
 * Reads a script. A line `-- include redis/clock` is replaced by `redis/lua/shared/clock.lua`, once in a script.
 *
 * Called when a module is loaded, not later: an upgrade of the package replaces its files while old code still runs.
 */
export function luaScript(
  folder: string,
  name: string,
  { each }: Pick<Script, 'each'> = {},
): Script {
  return { name, each, lua: readScript(join(folder, 'lua', `${name}.lua`), new Set()) };
}

/** Scripts answer a map as a flat list. */
export function pairsOf(reply: readonly string[]): [string, string][] {
  return reply.flatMap((name, at): [string, string][] =>
    at % 2 === 0 ? [[name, reply[at + 1] ?? '']] : [],
  );
}

function readScript(file: string, included: Set<string>): string {
  if (included.has(file)) return '';
  included.add(file);
  return readFileSync(file, 'utf8').replace(INCLUDE, (_line, folder: string, name: string) =>
    readScript(join(__dirname, '..', folder, 'lua', 'shared', `${name}.lua`), included),
  );
}
