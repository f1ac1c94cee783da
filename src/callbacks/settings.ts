import { readFileSync } from 'node:fs';
import { z } from 'zod/v4';

import { formatError, ValidationError } from '../core/errors';
import { isObject, type Json } from '../core/json';
import { readFields } from '../core/validation';
import { decodeFile, notJson, parseBody } from '../messages/body';
import type { ClientAllowlist } from './allowlist';
import { checkEntry, entriesIn, isValidEntry } from './entries';

/* Reads the parts of the callback settings. No error quotes a secret, because errors are logged and stored in tasks. */

export const URLS_VARIABLE = 'AGENT_SWARM_CALLBACK_URLS';
export const SECRET_VARIABLE = 'AGENT_SWARM_CALLBACK_SECRET';
export const CLIENTS_VARIABLE = 'AGENT_SWARM_CALLBACK_CLIENTS';

type Environment = Readonly<Record<string, string | undefined>>;

/** The callback settings of an API client. */
export interface ClientCallbacks extends ClientAllowlist {
  /** Each of them signs every callback. Absent: the shared secrets do. */
  readonly secrets?: readonly Buffer[] | undefined;
  /** Why its settings are invalid. Its callbacks wait until that is corrected, and are never signed with another secret. */
  readonly problem?: string | undefined;
}

/**
 * The value of a variable, or the content of the file that `<name>_FILE` names; empty if neither is set.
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
    // Without the path, which may be the secret itself by mistake.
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

/** The minimum of the Standard Webhooks specification. */
const MIN_SECRET_BYTES = 24;

/** @throws ValidationError unless there is a secret, and all are valid */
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
 * An invalid client gets a `problem`, so that one mistake does not stop the callbacks of all clients.
 *
 * @throws ValidationError when the text is not a JSON object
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
    // The URLs come first: whatever else is wrong, they stay reserved, and the client's tasks are accepted.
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
