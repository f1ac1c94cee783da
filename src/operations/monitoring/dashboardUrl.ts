import { DAY_MS } from '../../base/core/time';
import { urlIn } from '../../base/core/values/urls';
import type { RedisClient } from '../../base/redis/client';

/*
 * The dashboard records where it can be opened, so that nodes can link to it without a setting. Only a browser knows the
 * address behind a proxy or a published port, so its report replaces the address on which the server listens.
 */

const TTL_MS = 30 * DAY_MS;

interface StoredUrl {
  /** The URL on which the server listens. It distinguishes a restarted dashboard from a different one. */
  readonly server: string;
  readonly url: string | undefined;
}

/** Returns the folder of an HTTP URL, ending with a slash. It has no character that would need escaping in HTML. */
export function baseUrlOf(address: string): string | undefined {
  const folder = urlIn('.', address);
  const base = folder ? folder.origin + folder.pathname : '';
  return /^https?:\/\/[\w.:[\]/~%-]+$/.test(base) ? base : undefined;
}

async function readStored(redis: RedisClient, vhost: string): Promise<StoredUrl | undefined> {
  const text = await redis.ask((client) => client.get(redis.keys.dashboard(vhost)));
  return text === null ? undefined : (JSON.parse(text) as StoredUrl);
}

/** @param visited the base URL at which an operator has opened the dashboard; undefined when the server starts */
export async function recordDashboardUrl(
  redis: RedisClient,
  vhost: string,
  server: string,
  visited?: string,
): Promise<void> {
  const known = await readStored(redis, vhost);
  const isEveryAddress = /^https?:\/\/(?:0\.0\.0\.0|\[::\])/.test(server);
  const own = isEveryAddress ? undefined : baseUrlOf(server);
  const url = visited ?? (known?.server === server ? known.url : (own ?? known?.url));
  const text = JSON.stringify({ server, url } satisfies StoredUrl);
  await redis.ask((client) => client.set(redis.keys.dashboard(vhost), text, 'PX', TTL_MS));
}

export async function readDashboardUrl(
  redis: RedisClient,
  vhost: string,
): Promise<string | undefined> {
  return baseUrlOf((await readStored(redis, vhost))?.url ?? '');
}
