import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * A Lua script from the `lua/` folder beside the module that runs it. Its header documents KEYS, ARGV and the reply.
 */
export interface Script {
  /** The file name, for diagnostics and tests. Redis identifies a script by its source. */
  readonly name: string;
  readonly lua: string;
  /**
   * Whether the script handles each key independently.
   *
   * This matters during a Cluster slot migration, when a script fails if its keys are on different nodes. If `each` is
   * true, the call fails at once, so that the caller can rerun the script one key at a time. If not, the call waits for
   * the migration to end.
   */
  readonly each?: boolean | undefined;
}

const INCLUDE = /^-- include (\w+)\/(\w+)$/gm;

/**
 * Loads a Lua script. A line such as `-- include redis/clock` is replaced by `redis/lua/shared/clock.lua`. Each file is
 * included at most once.
 *
 * Call this at module load time, not lazily: upgrading the package replaces its files while old code is still running.
 */
export function luaScript(
  folder: string,
  name: string,
  { each }: Pick<Script, 'each'> = {},
): Script {
  return { name, each, lua: readScript(join(folder, 'lua', `${name}.lua`), new Set()) };
}

/** Converts a script's flat reply `[name, value, ...]` to pairs. */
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
