import {
  retryWhileUnavailable,
  type RetryWhileUnavailableOptions,
} from '../../base/core/retryWhileUnavailable';
import { sha256 } from '../../base/core/sha256';
import { urlIn } from '../../base/core/values/urls';
import type { RedisSettings } from '../../base/domain/settings';
import { poolNameOf, type RedisClient, withRedis } from '../../base/redis/client';
import { providerAtHost } from '../providers/lookup';
import { RateLimits } from './rateLimits';

/*
 * Keeps the automatic rate limits of gateways apart. An automatic name is derived from the API key, but unrelated
 * gateways often accept the same placeholder key, and a 429 from one would block the others.
 *
 * Adding the URL to every name would orphan the limits that users have set, and the workflows that refer to the name.
 * The first gateway to use a name therefore keeps it, and only the others get a name that includes their URL.
 */

/**
 * Returns the same string for every spelling of a server's base URL, or undefined if the server is a provider's own.
 * The API version is dropped because some clients append it themselves. Gemini's requests also append the model.
 */
export function gatewayAt(baseUrl = ''): string | undefined {
  const url = baseUrl && urlIn(baseUrl);
  if (!url) return undefined;
  const { host, hostname, pathname } = url;
  if (providerAtHost(hostname)) return undefined;
  const path = pathname.split('/').filter(Boolean);
  if (path.at(-2) === 'models') path.splice(-2);
  if (/^v\d\w*$/.test(path.at(-1) ?? '')) path.pop();
  return [host, ...path].join('/');
}

/** How long a process relies on a name, in ms. After Redis has lost its data, another gateway may have claimed it. */
const RECHECK_MS = 60_000;
const known = new Map<string, { readonly name: string; readonly at: number }>();

/**
 * Returns the name of a request's automatic rate limit. If Redis is unavailable, returns the last known name, or else
 * waits: a guess could block or limit another gateway. Never rejects. After a wait that is given up, the request fails
 * at the rate limit like any other.
 *
 * @param automatic the name that is derived from the model and the API key
 * @param gateway the result of `gatewayAt`
 */
export async function nameAtGateway(
  settings: RedisSettings,
  automatic: string,
  gateway: string | undefined,
  wait: Pick<RetryWhileUnavailableOptions, 'signal' | 'limitMs'>,
): Promise<string> {
  if (gateway === undefined) return automatic;
  // Only a hash is stored, because the URL may be private.
  const hash = sha256(`${automatic}\n${gateway}`).slice(0, 12);
  const key = `${poolNameOf(settings)}\n${hash}`;
  const last = known.get(key);
  if (last && performance.now() - last.at < RECHECK_MS) return last.name;
  try {
    const ask = () => withRedis(settings, (redis) => claim(redis, automatic, hash));
    const name = await (last ? ask() : retryWhileUnavailable(ask, wait));
    known.set(key, { name, at: performance.now() });
    return name;
  } catch {
    return last?.name ?? automatic;
  }
}

async function claim(redis: RedisClient, automatic: string, hash: string): Promise<string> {
  const key = redis.keys.rateLimitGateway(automatic);
  const [, first] = await redis.ask((client) =>
    Promise.all([client.setnx(key, hash), client.get(key)]),
  );
  if (first === hash) return automatic;
  const name = automatic.slice(0, -hash.length) + hash;
  await inherit(new RateLimits(redis), automatic, name);
  return name;
}

/**
 * Starts a new rate limit with the limits and the pause that applied to its requests under the shared name. A model
 * node's limits are not copied, because the node sets them wherever it sends requests.
 */
async function inherit(rateLimits: RateLimits, from: string, to: string): Promise<void> {
  if (await rateLimits.state(to)) return;
  const paused = (await rateLimits.state(from))?.paused ?? false;
  const lasting = (await rateLimits.owners(from)).findLast(({ owner }) => !owner?.model);
  if (!lasting && !paused) return;
  await rateLimits.create(to, lasting?.limits ?? {}, {
    ifThere: 'keep',
    owner: lasting?.owner,
    paused,
  });
}
