import { readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';

/* n8n gives nodes neither its configuration nor its version, so both are read from the process. */

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * A setting of n8n, read as n8n reads it: from the variable, or else from the file that `<name>_FILE` names, without
 * surrounding whitespace and quotes.
 */
export function n8nSetting(name: string, env: Environment = process.env): string | undefined {
  const file = env[`${name}_FILE`];
  const value = env[name] ?? (file ? readFileSync(file, 'utf8') : undefined);
  return value?.trim().replace(/^(['"])(.*)\1$/, '$2');
}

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
