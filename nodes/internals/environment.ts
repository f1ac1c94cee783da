import { readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';

/* n8n gives nodes neither its configuration nor its version, so both are read from the process. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** From the variable, or else from the file that `<name>_FILE` names. */
function rawSetting(name: string, env: Environment): string | undefined {
  const file = env[`${name}_FILE`];
  return env[name] ?? (file ? readFileSync(file, 'utf8').trim() : undefined);
}

/** A text setting of n8n, read as n8n reads it: without surrounding whitespace and quotes. */
export function n8nSetting(name: string, env: Environment = process.env): string | undefined {
  return rawSetting(name, env)
    ?.trim()
    .replace(/^(['"])(.*)\1$/, '$2');
}

/** A numeric setting. Undefined where n8n uses its default: for a blank value, and for any other text, even in quotes. */
export function n8nNumber(name: string, env: Environment = process.env): number | undefined {
  const text = rawSetting(name, env)?.trim();
  return !text || Number.isNaN(Number(text)) ? undefined : Number(text);
}

/** A Boolean setting that is off by default. n8n ignores a value with whitespace or quotes. */
export const n8nFlag = (name: string, env: Environment = process.env): boolean =>
  ['true', '1'].includes(rawSetting(name, env)?.toLowerCase() ?? '');

/** In queue mode workers run the executions, and continue when the main process ends. */
export const isQueueMode = (): boolean => n8nSetting('EXECUTIONS_MODE') === 'queue';

/** By the path of the program. Checks ask for the version in every execution of an n8n that predates an internal. */
const versions = new Map<string, string | undefined>();

/** The version of the n8n that runs in this process; undefined when it cannot be found. */
export function n8nVersion(
  program = process.argv[1] ?? '',
  env: Environment = process.env,
): string | undefined {
  if (!versions.has(program)) versions.set(program, versionOf(program));
  // n8n's Docker image has this variable, which helps when a process manager starts n8n.
  return versions.get(program) ?? env.N8N_VERSION;
}

function versionOf(program: string): string | undefined {
  try {
    const manifest = join(dirname(realpathSync(program)), '..', 'package.json');
    const { name, version } = JSON.parse(readFileSync(manifest, 'utf8')) as Record<string, string>;
    return name === 'n8n' ? version : undefined;
  } catch {
    return undefined;
  }
}
