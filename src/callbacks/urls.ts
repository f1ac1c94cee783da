import { ValidationError } from '../core/errors';

/** Where senders may be called back, and what signs the calls. */
export interface CallbackSettings {
  /** Addresses that may be called, with everything below them. Without one nobody is called. */
  readonly addresses: readonly string[];
  /** By the Standard Webhooks specification. Empty: calls are not signed. */
  readonly secret: Buffer;
}

export const NO_CALLBACKS: CallbackSettings = { addresses: [], secret: Buffer.alloc(0) };

const URLS_VARIABLE = 'AGENT_SWARM_CALLBACK_URLS';
const SECRET = 'AGENT_SWARM_CALLBACK_SECRET';

/**
 * The settings are environment variables of n8n, because who may reach what from there is the decision of its operator.
 *
 * @throws ValidationError naming the variable
 */
export function readCallbackSettings(
  env: Readonly<Record<string, string | undefined>>,
): CallbackSettings {
  const addresses = (env[URLS_VARIABLE] ?? '').split(/[\s,]+/).filter(Boolean);
  for (const address of addresses) {
    if (parseUrl(address)) continue;
    const problem = `contains ${JSON.stringify(address)}, which is not an address`;
    const hint = 'Write addresses such as https://hooks.example.com/, separated by commas.';
    throw new ValidationError(URLS_VARIABLE, problem, hint);
  }
  const text = (env[SECRET] ?? '').trim().replace(/^whsec_/, '');
  const secret = Buffer.from(text, 'base64');
  if (text === '' || (/^[A-Za-z\d+/]+=*$/.test(text) && secret.length >= 24)) {
    return { addresses, secret };
  }
  const hint = 'Create one with: openssl rand -base64 32';
  throw new ValidationError(SECRET, 'is not 24 bytes or more in Base64', hint);
}

/** Undefined for what is not an HTTP address, or has a login in it. */
function parseUrl(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPlain = url && /^https?:$/.test(url.protocol) && url.username + url.password === '';
  return isPlain ? url : undefined;
}

/**
 * Whether an address is one of the allowed ones, or below one. Both are compared as they are called: in lower case,
 * without default ports and dot segments.
 */
export function isAllowed(address: string, allowed: readonly string[]): boolean {
  const url = parseUrl(address);
  return allowed.some((one) => {
    const base = parseUrl(one);
    if (!url || url.origin !== base?.origin) return false;
    const path = base.pathname.replace(/\/$/, '');
    if (path === '') return true;
    // Some servers decode these, and leave the path.
    const mayLeave = /%2e|%2f|%5c|%25|\.\./i.test(url.pathname);
    return !mayLeave && `${url.pathname}/`.startsWith(`${path}/`);
  });
}

/**
 * Reads the address that a sender gave.
 *
 * @param allowed what the triggers of the queue may call
 * @returns the address as it is called
 * @throws ValidationError when it may not be called
 */
export function readCallbackUrl(given: unknown, allowed: readonly string[]): string {
  const url = typeof given === 'string' && given.length <= 2048 ? parseUrl(given) : undefined;
  if (!url) {
    const hint = 'Send an address such as https://hooks.example.com/tasks, without a login in it.';
    throw new ValidationError(
      'Callback URL',
      'is not an HTTP address of up to 2,048 characters',
      hint,
    );
  }
  if (isAllowed(url.href, allowed)) return url.href;
  throw new ValidationError(
    'Callback URL',
    `is at ${url.origin}, which the trigger of this queue may not call`,
    `Who operates n8n can allow it: set ${URLS_VARIABLE}=${url.origin}/ where the trigger runs, and restart n8n.`,
  );
}

/** Who is called back, as messages and Redis name it: the address, and the id by which it knows the task. */
export const recipientOf = (address: string, taskId: string): string => `${address} ${taskId}`;

/** @param whole with the query of the address, which may contain a secret */
export function readRecipient(recipient: string, whole = false): [address: string, task: string] {
  const end = recipient.indexOf(' ');
  const address = recipient.slice(0, end);
  return [whole ? address : (address.split('?')[0] ?? ''), recipient.slice(end + 1)];
}

/** What came of a call, in the hash of its task. Anything else is the last problem of one that is repeated. */
export const CALLED = 'called';
export const GIVEN_UP = 'given up: ';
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
