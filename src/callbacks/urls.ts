import { ValidationError } from '../core/errors';
import { type Allowlists, type ClientAllowlist, judge, parseUrl } from './allowlist';
import {
  type ClientCallbacks,
  CLIENTS_VARIABLE,
  readAllowlist,
  readClients,
  readSecrets,
  readVariable,
  SECRET_VARIABLE,
  URLS_VARIABLE,
} from './settings';

/** Which URLs get callbacks, and which secrets sign them. It stays in the trigger's process. */
export interface CallbackSettings extends Allowlists {
  /** The shared signing secret. Empty: callbacks are not signed. */
  readonly secret: Buffer;
  /** Further shared secrets during a rotation. Each adds a signature. */
  readonly moreSecrets?: readonly Buffer[] | undefined;
  readonly clients?: readonly ClientCallbacks[] | undefined;
}

export const NO_CALLBACKS: CallbackSettings = { addresses: [], secret: Buffer.alloc(0) };

/**
 * The settings are environment variables of n8n, because its operator decides which hosts n8n may reach.
 *
 * @throws ValidationError naming the variable
 */
export function readCallbackSettings(
  env: Readonly<Record<string, string | undefined>>,
): CallbackSettings {
  const addresses = readAllowlist(readVariable(env, URLS_VARIABLE), URLS_VARIABLE);
  const secrets = readVariable(env, SECRET_VARIABLE);
  const [secret = NO_CALLBACKS.secret, ...moreSecrets] =
    secrets === '' ? [] : readSecrets(secrets, SECRET_VARIABLE);
  const clients = readVariable(env, CLIENTS_VARIABLE);
  return {
    addresses,
    secret,
    ...(moreSecrets.length > 0 && { moreSecrets }),
    ...(clients !== '' && { clients: readClients(clients) }),
  };
}

/** Whether a sender may use a URL. The parameters are those of `readCallbackUrl`. */
export function isAllowed(
  address: string,
  addresses: readonly string[],
  clients?: readonly ClientAllowlist[],
  client?: string,
): boolean {
  const url = parseUrl(address);
  return !!url && judge(url, { addresses, clients }, client) === 'allowed';
}

/**
 * Reads the callback URL that a sender gave.
 *
 * @param addresses the shared allowlist of the queue's triggers
 * @param client the API client that gave the URL; undefined for other senders
 * @returns the URL as it is requested
 * @throws ValidationError when the sender may not use it
 */
export function readCallbackUrl(
  given: unknown,
  addresses: readonly string[],
  clients?: readonly ClientAllowlist[],
  client?: string,
): string {
  const refuse = (problem: string, hint: string) =>
    new ValidationError('Callback URL', problem, hint);
  const url = typeof given === 'string' && given.length <= 2048 ? parseUrl(given) : undefined;
  if (!url) {
    const hint = 'Send a URL such as https://hooks.example.com/tasks, without credentials.';
    throw refuse('is not an HTTP URL of up to 2,048 characters', hint);
  }
  const isListed = clients?.some(({ name }) => name === client);
  const setting = isListed
    ? `the "urls" of ${JSON.stringify(client)} in ${CLIENTS_VARIABLE}`
    : URLS_VARIABLE;
  const add = (entry: string) =>
    `An n8n administrator can add ${entry} to ${setting} on the instance that runs the trigger, and restart n8n.`;
  const { origin, pathname } = url;
  switch (judge(url, { addresses, clients }, client)) {
    case 'allowed':
      return url.href;
    case 'other_host':
      throw refuse(`is at ${origin}, whose host is not in the allowlist`, add(`${origin}/`));
    case 'other_scheme':
      throw refuse(
        `is at ${origin}, but the allowlist has a different scheme for this host`,
        `Use ${url.protocol === 'http:' ? 'https' : 'http'}://. ${add(origin + pathname)}`,
      );
    case 'other_port':
      throw refuse(
        `is at ${origin}, but the allowlist has a different port for this host`,
        `Correct the port. ${add(origin + pathname)}`,
      );
    case 'other_path':
      throw refuse(
        `has a path that the allowlist does not cover at ${origin}: ${pathname}`,
        `Correct the URL. ${add(pathname === '/' ? 'it' : origin + pathname)}`,
      );
    case 'ambiguous_path':
      throw refuse(
        `has a path that a server could resolve to one outside the allowlist: ${pathname}`,
        'Remove "..", %2E, %2F, %5C and %25 from the path, or move that value to the query.',
      );
    // Neither query is quoted, because both may contain a token.
    case 'other_query':
      throw refuse(
        `has a query that the allowlist does not cover at ${origin}${pathname}`,
        `Send each parameter of the allowlist entry once, with its value. ${add('the URL with its query')}`,
      );
    case 'reserved':
      throw refuse(
        'is reserved for another API client',
        `Send a URL of your own receiver, or check the client names in ${CLIENTS_VARIABLE}.`,
      );
  }
}

/**
 * The recipient of a callback, as messages and Redis name it: `<URL> <task_id>`, or `<URL>#<client> <task_id>` with
 * literal angle brackets. The client is part of the recipient so that it follows the callback into every other task.
 * Version 1.1 reads it as a fragment, which HTTP does not send. No sender can forge it: a parsed URL has no angle brackets.
 *
 * @param url from `readCallbackUrl`
 */
export function recipientOf(url: string, taskId: string, client?: string): string {
  return `${url}${client === undefined ? '' : `#<${encodeURIComponent(client)}>`} ${taskId}`;
}

/** @param whole with the query of the URL, which may contain a token */
export function readRecipient(
  recipient: string,
  whole = false,
): [address: string, task: string, client: string | undefined] {
  const [, target = '', task = ''] = /^(\S*) (.*)$/s.exec(recipient) ?? [];
  const at = target.endsWith('>') ? target.indexOf('#<') : -1;
  const [url, client] = at < 0 ? [target] : [target.slice(0, at), target.slice(at + 2, -1)];
  return [whole ? url : (url.split('?')[0] ?? ''), task, client && decodeURIComponent(client)];
}

/** What came of a call, in the hash of its task. Anything else is the last problem of one that is repeated. */
const CALLED = 'called';
const GIVEN_UP = 'given up: ';
/** Another task has taken the call over. */
const PASSED_ON = 'passed on';

/** A sender that is called back when the task has ended. */
export interface CallbackReport {
  /** Without its query. */
  readonly address: string;
  /** `failed`: it did not answer for three days. */
  readonly state: 'pending' | 'called' | 'failed';
  /** What went wrong last. */
  readonly error?: string | undefined;
}

/** @param stored the field of the task's hash: see `shared/scheduleCallbacks.lua` */
export function reportCallbacks(stored = '{}'): CallbackReport[] {
  const all = Object.entries(JSON.parse(stored) as Record<string, string>);
  return all.flatMap(([recipient, notified]) => {
    if (notified === PASSED_ON) return [];
    const [address] = readRecipient(recipient);
    const result = notified.replace(/^\d* ?/, '');
    if (result === CALLED) return { address, state: 'called' };
    const state = result.startsWith(GIVEN_UP) ? 'failed' : 'pending';
    return { address, state, error: result.replace(GIVEN_UP, '') || undefined };
  });
}
