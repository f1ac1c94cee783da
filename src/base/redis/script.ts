import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { ScriptInputs } from './scriptInputs';
import type { ReplyType, ScriptArgument, Shape, ValuesOf } from './scriptTypes';

/** The source of a Lua script, ready to send to Redis. */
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

/** Sends a script to Redis with positional keys and arguments, as `RedisClient` does. */
export interface ScriptRunner {
  run(script: Script, keys: readonly string[], args: readonly ScriptArgument[]): Promise<unknown>;
}

/** What a script receives and returns. Declare the types with `lua` of `scriptTypes.ts`. */
export interface Signature<Keys extends Shape, Args extends Shape, Reply> extends Pick<
  Script,
  'each'
> {
  /** The script reads each key as `KEY.<name>`. */
  readonly keys: Keys;
  /** The script reads each argument as `ARG.<name>`. */
  readonly args?: Args;
  /** Values that TypeScript and the script share. Each becomes a Lua local with the same name. */
  readonly constants?: Readonly<Record<Uppercase<string>, number | string>>;
  readonly reply?: ReplyType<Reply>;
}

/** A script that is called with named keys and arguments. */
export interface TypedScript<Keys extends Shape, Args extends Shape, Reply> extends Script {
  run(redis: ScriptRunner, keys: ValuesOf<Keys>, args: ValuesOf<Args>): Promise<Reply>;
}

const INCLUDE = /^-- include ([\w/]+)\/(\w+)$/gm;
const SOURCE = join(__dirname, '..', '..');

/**
 * Loads a Lua script from the `lua/` folder beside the module that runs it. A line such as `-- include base/redis/clock`
 * is replaced by `src/base/redis/lua/shared/clock.lua`. Each file is included at most once.
 *
 * Call this at module load time, not lazily: upgrading the package replaces its files while old code is still running.
 */
export function luaScript<
  Keys extends Shape,
  Args extends Shape = Record<string, never>,
  Reply = unknown,
>(
  folder: string,
  name: string,
  { keys, args, constants = {}, reply, each }: Signature<Keys, Args, Reply>,
): TypedScript<Keys, Args, Reply> {
  const keyInputs = new ScriptInputs('KEYS', keys);
  const argInputs = new ScriptInputs('ARGV', args ?? {});
  // The prelude has no line break, so that it does not shift the line numbers in Lua's error messages.
  const prelude = [
    keyInputs.prelude('KEY'),
    argInputs.prelude('ARG'),
    ...Object.entries(constants).map(
      ([local, value]) => `local ${local} = ${JSON.stringify(value)}`,
    ),
  ].join(' ');
  const script: TypedScript<Keys, Args, Reply> = {
    name,
    each,
    lua: `${prelude} ${readScript(join(folder, 'lua', `${name}.lua`), new Set())}`,
    async run(redis, keyValues, argValues) {
      const sentKeys = keyInputs.send(keyValues) as string[];
      const received = await redis.run(script, sentKeys, argInputs.send(argValues));
      return reply ? reply(received) : (received as Reply);
    },
  };
  return script;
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
    readScript(join(SOURCE, folder, 'lua', 'shared', `${name}.lua`), included),
  );
}
