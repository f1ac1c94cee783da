import { readFileSync } from 'node:fs';
import { z } from 'zod/v4';

import { formatError, ValidationError } from '../../base/core/errors';
import { isObject, type Json } from '../../base/core/json';
import { readFields } from '../../base/core/validation';
import { decodeFile, notJson, parseBody } from '../../base/messages/body';
import type { ClientAllowlist } from './allowlist';
import { checkEntry, entriesIn, isValidEntry } from './entries';

/* Parsers for the callback settings. Error messages are logged and stored in tasks, so they never quote a secret. */

export const URLS_VARIABLE = 'AGENT_SWARM_CALLBACK_URLS';
export const SECRET_VARIABLE = 'AGENT_SWARM_CALLBACK_SECRET';
export const CLIENTS_VARIABLE = 'AGENT_SWARM_CALLBACK_CLIENTS';

type Environment = Readonly<Record<string, string | undefined>>;

/** The callback settings of an API client. */
export interface ClientCallbacks extends ClientAllowlist {
  /** The client's signing secrets, each of which adds a signature. If absent, the shared secrets are used. */
  readonly secrets?: readonly Buffer[] | undefined;
  /**
   * The validation error, if the client's settings are invalid. The client's callbacks then stay pending until the
   * settings are corrected; they never fall back to the shared secret.
   */
  readonly problem?: string | undefined;
}

/**
 * Returns the environment variable `name`, or the content of the file at `<name>_FILE`, or '' if neither is set.
 *
 * @throws ValidationError when both are set, or the file is unreadable or empty
 */
export function readVariable(env: Environment, name: string): string {
  const field = `${name}_FILE`;
  const [value, file] = [env[name]?.trim() ?? '', env[field]];
  if (!file) return value;
  if (value !== '')
    throw new ValidationError(field, `is set together with ${name}`, 'Remove one of them.');
  const text = decodeFile(readFile(file, field), field).trim();
  if (text !== '') return text;
  throw new ValidationError(
    field,
    'points to an empty file',
    'Add the value to the file, or remove the variable.',
  );
}

function readFile(file: string, field: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    // Leave the path out of the error: the operator may have put the secret itself in the `_FILE` variable by mistake.
    const problem = `points to a file that cannot be read (${(error as NodeJS.ErrnoException).code})`;
    throw new ValidationError(field, problem, 'Set it to the path of a file that n8n can read.');
  }
}

/** @throws ValidationError for an invalid entry */
export function readAllowlist(given: string | readonly string[], field: string): string[] {
  const entries = entriesIn(given);
  for (const entry of entries) checkEntry(entry, field);
  return entries;
}

/** The minimum secret length in the Standard Webhooks specification. */
const MIN_SECRET_BYTES = 24;

/**
 * Decodes a list of Base64 signing secrets.
 *
 * @throws ValidationError if the list is empty or any secret is invalid
 */
export function readSecrets(given: string | readonly string[], field: string): Buffer[] {
  const texts = entriesIn(given).map((text) => text.replace(/^whsec_/, ''));
  const secrets = texts.map((text) =>
    Buffer.from(/^[A-Za-z\d+/]+=*$/.test(text) ? text : '', 'base64'),
  );
  if (secrets.length > 0 && secrets.every(({ length }) => length >= MIN_SECRET_BYTES))
    return secrets;
  const hint = 'Create a secret with: openssl rand -base64 32';
  throw new ValidationError(
    field,
    `must be at least ${MIN_SECRET_BYTES} bytes, Base64-encoded`,
    hint,
  );
}

const CLIENTS_HINT =
  'Use the format {"<client>": {"urls": ["https://hooks.example.com/"], "secret": "<Base64>"}}.';

/**
 * Parses the per-client callback settings. An invalid client is returned with `problem` set, so that one mistake does
 * not stop the callbacks of all clients.
 *
 * @throws ValidationError when `text` is not a JSON object
 */
export function readClients(text: string): ClientCallbacks[] {
  const json = parseBody(text);
  if (isObject(json)) return Object.entries(json).map(([name, given]) => readClient(name, given));
  const problem = json === undefined ? notJson(text) : 'is not a JSON object';
  throw new ValidationError(CLIENTS_VARIABLE, problem, CLIENTS_HINT);
}

const listSchema = z.union([z.string(), z.array(z.string())], {
  error: ({ input }) =>
    input === undefined ? 'is missing' : 'must be a string or a list of strings',
});
const clientSchema = z.strictObject({ urls: listSchema, secret: listSchema.optional() });

function readClient(name: string, given: Json): ClientCallbacks {
  let urls: string[] = [];
  try {
    // Parse the client's callback URLs first, so that they are known even if another setting is invalid. This client's
    // tasks are then still accepted, and other clients still cannot use these URLs.
    const listed = readFields(
      z.object({ urls: listSchema }),
      given,
      () => CLIENTS_HINT,
      'the entry',
    );
    urls = entriesIn(listed.urls).filter(isValidEntry);
    readAllowlist(listed.urls, 'urls');
    const { secret } = readFields(clientSchema, given, () => CLIENTS_HINT, 'the entry');
    return {
      name,
      urls,
      secrets: secret === undefined ? undefined : readSecrets(secret, 'secret'),
    };
  } catch (error) {
    const problem = `${CLIENTS_VARIABLE} is invalid for ${JSON.stringify(name)}: ${formatError(error)}`;
    return { name, urls, problem };
  }
}
