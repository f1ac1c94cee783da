import { ValidationError } from '../core/errors';
import { sha256 } from '../core/sha256';
import { decodeToken, encodeToken } from '../messages/signature';
import { retryWhileUnavailable, REPORT_WAIT_MS } from '../core/retryWhileUnavailable';
import type { Lease, DeliveryToken, LiveToken } from '../domain/task';
import { WIRE_VERSION } from '../domain/names';
import type { WithRedis } from './client';
import { signerOf } from './signingKeys';

const FINGERPRINT_DIGITS = 16;

/** What a token says about its task, apart from the lease. */
type TokenDetails = Pick<LiveToken, 'round' | 'rights' | 'isLast' | 'client' | 'tenant' | 'files'>;

export function tokenOf(
  queueId: string,
  lease: Lease,
  fingerprint: string,
  details: TokenDetails = {},
): LiveToken {
  const { key, fence, since } = lease;
  const digits = fingerprint.slice(0, FINGERPRINT_DIGITS);
  return { test: false, queueId, key, fence, fingerprint: digits, since, ...details };
}

export function writeToken(token: LiveToken): string {
  const { queueId, key, fence, fingerprint, since, round, rights, isLast, client, tenant } = token;
  const work = [queueId, key, fence, fingerprint, since, round || undefined, rights];
  const optional = [isLast, client, tenant && [tenant.name, Number(tenant.isFixed)], token.files];
  while (optional.length > 0 && !optional.at(-1)) optional.pop();
  return encodeToken([WIRE_VERSION, ...work, ...optional]);
}

/** The delivery token for manual test runs. Outcomes reported with it are validated and shown, but not recorded. */
export const TEST_TOKEN = encodeToken([WIRE_VERSION, 'test']);

/** Every token starts with this. Base64 encodes `[1,` in whole characters, and the quote that follows in one more. */
const TOKEN_START = TEST_TOKEN.slice(0, 5);

/** Checks only that a text starts like a token. `readToken` and `checkToken` may still reject it. */
export const isDeliveryToken = (text: unknown): text is string =>
  typeof text === 'string' && text.startsWith(TOKEN_START);

const HANDLE_DIGITS = 24;
const HANDLE = new RegExp(`^task_[0-9a-f]{${HANDLE_DIGITS}}$`);

/**
 * Returns the public name of a token's task, which is the same in every attempt. A handle only selects one of the tasks
 * of its own execution, so it is no secret.
 *
 * @throws ValidationError when the text is not a token
 */
export function handleOf(delivery: string | DeliveryToken): string {
  const token = typeof delivery === 'string' ? readToken(delivery) : delivery;
  const task = token.test ? [] : [token.queueId, token.key, token.fingerprint];
  return `task_${sha256(JSON.stringify(task)).slice(0, HANDLE_DIGITS)}`;
}

export const isHandle = (text: unknown): text is string =>
  typeof text === 'string' && HANDLE.test(text);

/**
 * Verifies that a delivery token was signed by a trigger that uses this Redis, because a forged token could end any
 * task. Waits while Redis is unavailable.
 *
 * @throws ValidationError when the signature is missing or wrong; ClosedError when the signal aborts
 */
export async function checkToken(
  withRedis: WithRedis,
  delivery: string,
  signal?: AbortSignal,
): Promise<void> {
  const attempt = () => withRedis((redis) => signerOf(redis).isOurs(delivery));
  if (await retryWhileUnavailable(attempt, { limitMs: REPORT_WAIT_MS, signal })) return;
  throw new ValidationError(
    'Delivery',
    'does not come from an Agent Swarm Trigger that uses this Redis',
    'Use swarm.delivery from the trigger output, unchanged, and a credential with the same Redis and Key Prefix.',
  );
}

/**
 * Reads a token without checking its signature: see `checkToken`.
 *
 * @throws ValidationError when the text is not a token
 */
export function readToken(text: unknown): DeliveryToken {
  const [token = ''] = typeof text === 'string' ? text.split('.') : [];
  if (token === TEST_TOKEN) return { test: true };
  const decoded = decodeToken(token);
  const fields: unknown[] = Array.isArray(decoded) ? decoded : [];
  const [version, queueId, key, fence, fingerprint, since, round, rights, ...optional] = fields;
  const [isLast, client, tenant, files] = optional;
  if (
    version === WIRE_VERSION &&
    typeof queueId === 'string' &&
    typeof key === 'string' &&
    typeof fence === 'number' &&
    typeof fingerprint === 'string'
  ) {
    return {
      test: false,
      queueId,
      key,
      fence,
      fingerprint,
      ...(typeof since === 'number' && { since }),
      ...(typeof round === 'number' && { round }),
      ...(Array.isArray(rights) && { rights: rights as string[] }),
      ...(isLast === true && { isLast }),
      ...(typeof client === 'string' && { client }),
      ...(Array.isArray(tenant) && {
        tenant: { name: String(tenant[0]), isFixed: tenant[1] === 1 },
      }),
      ...(Array.isArray(files) && { files: files as string[] }),
    };
  }
  throw new ValidationError(
    'Delivery',
    'is not a valid delivery token from Agent Swarm Trigger',
    'Use swarm.delivery from the trigger output, unchanged.',
  );
}
