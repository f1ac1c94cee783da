import { sha256 } from '../../base/core/sha256';
import { DAY_MS } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';

/*
 * Only the response reveals the model behind an Azure deployment or a gateway's alias. Redis remembers that model, so
 * that a budget can price the next request before it is sent.
 */

const KEEP_MS = 90 * DAY_MS;

export interface Alias {
  /** Identifies the account or server, because each has its own names. */
  readonly account: string;
  readonly name: string;
}

const keyOf = ({ keys }: RedisClient, { account, name }: Alias): string =>
  keys.alias(sha256(`${account}\n${name}`).slice(0, 32));

export async function readAlias(redis: RedisClient, alias: Alias): Promise<string | undefined> {
  return (await redis.ask((client) => client.get(keyOf(redis, alias)))) ?? undefined;
}

export async function storeAlias(redis: RedisClient, alias: Alias, model: string): Promise<void> {
  await redis.ask((client) => client.set(keyOf(redis, alias), model, 'PX', KEEP_MS));
}
