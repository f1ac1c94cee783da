import { ValidationError } from '../../base/core/errors';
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

/** The callback allowlists and signing secrets. The secrets never leave the trigger's process. */
export interface CallbackSettings extends Allowlists {
  /** The shared signing secret. If it is empty, callbacks are not signed. */
  readonly secret: Buffer;
  /** Additional signing secrets, used while `secret` is being rotated. A callback gets one signature per secret. */
  readonly moreSecrets?: readonly Buffer[] | undefined;
  readonly clients?: readonly ClientCallbacks[] | undefined;
}

export const NO_CALLBACKS: CallbackSettings = { addresses: [], secret: Buffer.alloc(0) };

/**
 * Reads the callback settings from n8n's environment. They are not node parameters, because the operator of n8n must
 * decide which hosts n8n may reach.
 *
 * @throws ValidationError naming the invalid variable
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

/** Whether a sender may use a callback URL. See `readCallbackUrl` for the parameters. */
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
 * Validates a sender's callback URL against the allowlists.
 *
 * @param addresses the shared allowlist of the queue's triggers
 * @param client the API client that supplied the URL; undefined for other senders
 * @returns the normalised URL
 * @throws ValidationError when the sender may not use the URL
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
    // Quote neither the URL's query nor the allowlist entry's query, because both may contain a token.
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
 * Encodes a callback recipient as one string, for message headers and Redis. The format is `URL task_id`, or
 * `URL#<client> task_id` (with literal angle brackets) if an API client supplied the URL.
 *
 * - The client's name is embedded so that it is kept when the callback moves to another task.
 * - A sender cannot forge the name, because a normalised URL has no angle brackets.
 *
 * @param url a URL returned by `readCallbackUrl`
 */
export function recipientOf(url: string, taskId: string, client?: string): string {
  return `${url}${client === undefined ? '' : `#<${encodeURIComponent(client)}>`} ${taskId}`;
}

/**
 * Decodes a string from `recipientOf` into its URL, task ID and API client.
 *
 * @param whole whether to keep the URL's query, which may contain a token
 */
export function readRecipient(
  recipient: string,
  whole = false,
): [address: string, task: string, client: string | undefined] {
  const [, target = '', task = ''] = /^(\S*) (.*)$/s.exec(recipient) ?? [];
  const at = target.endsWith('>') ? target.indexOf('#<') : -1;
  const [url, client] = at < 0 ? [target] : [target.slice(0, at), target.slice(at + 2, -1)];
  return [whole ? url : (url.split('?')[0] ?? ''), task, client && decodeURIComponent(client)];
}

/** Final callback results, as stored in the task hash. Any other value is the latest error of a pending callback. */
const CALLED = 'called';
const GIVEN_UP = 'given up: ';
/** Marks a callback that another task will send instead. */
const PASSED_ON = 'passed on';

/** The delivery status of one of a task's callbacks. */
export interface CallbackReport {
  /** The callback URL, without its query. */
  readonly address: string;
  /** `called` means delivered. `failed` means abandoned, for example after three days of retries or HTTP 410. */
  readonly state: 'pending' | 'called' | 'failed';
  /** The latest error, or the reason why the callback is delayed. */
  readonly error?: string | undefined;
}

/** Decodes the `callbacks` field of a task hash. `scheduleCallbacks.lua` describes the format. */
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
