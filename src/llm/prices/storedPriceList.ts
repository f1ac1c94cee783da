import { sha256 } from '../../base/core/sha256';
import { currentTime } from '../../base/core/time';
import type { RedisClient } from '../../base/redis/client';
import {
  BUNDLED,
  bundledList,
  type ListedModel,
  type ListedProvider,
  type PriceList,
  priceListOf,
} from './priceList';
import { parsePriceList, pricesOf } from './priceListFile';
import { standardRates } from './rates';
import { RedisCache } from './redisCache';

/*
 * An operator can load a custom price list. It is stored in a Redis hash with the fields `date`, `providers` (JSON) and
 * `digest`. Each process polls the digest to detect changes without fetching the whole list.
 */

export interface StoredPriceList {
  readonly date: string;
  readonly digest: string;
  /** Undefined if this release cannot parse the stored list. */
  readonly providers: readonly ListedProvider[] | undefined;
  /** The models that are left out of `providers`, because their prices are null or in LiteLLM's format. */
  readonly ignored: readonly string[];
}

export async function storePriceList(
  redis: RedisClient,
  date: string,
  providers: readonly ListedProvider[],
): Promise<void> {
  const json = JSON.stringify(providers);
  const fields = { date, providers: json, digest: sha256(date + json) };
  await redis.ask((client) => client.hset(redis.keys.priceList(), fields));
}

/** @returns whether there was a list to remove */
export async function removePriceList(redis: RedisClient): Promise<boolean> {
  return (await redis.ask((client) => client.del(redis.keys.priceList()))) > 0;
}

export async function readStoredPriceList(
  redis: RedisClient,
): Promise<StoredPriceList | undefined> {
  const { date, digest, providers } = await redis.ask((client) =>
    client.hgetall(redis.keys.priceList()),
  );
  if (!date || !digest) return undefined;
  try {
    const parsed = parsePriceList(providers ?? '', 'The stored price list');
    return {
      ...{ date, digest },
      providers: parsed.map((one) => ({ ...one, models: one.models.filter(isUsable) })),
      ignored: parsed.flatMap(({ id, models }) =>
        models.filter((model) => !isUsable(model)).map((model) => `${id} ${model.id}`),
      ),
    };
  } catch {
    return { date, digest, providers: undefined, ignored: [] };
  }
}

/**
 * Whether a stored entry may override the bundled prices. Earlier releases also stored entries with null prices, and with
 * LiteLLM's keys. Such an entry stays in use if it has an input price, or a budget would start to reject its model.
 *
 * @compat 1.2.0 data
 */
const isUsable = (model: ListedModel): boolean =>
  'input_mtok' in standardRates(model, currentTime()) ||
  pricesOf(model)
    .flatMap((prices) => Object.entries(prices))
    .every(([key, price]) => price !== null && !key.includes('cost_per'));

/** Whether the stored list is valid and at least as recent as the bundled list, which may be newer after an upgrade. */
export const takesPrecedence = (
  stored: StoredPriceList | undefined,
): stored is StoredPriceList & { readonly providers: readonly ListedProvider[] } =>
  stored?.providers !== undefined && stored.date >= BUNDLED.date;

interface ListsInUse {
  readonly digest: string | undefined;
  readonly lists: readonly PriceList[];
}

const cache = new RedisCache<ListsInUse>();

/** Returns the price lists in order of precedence, which is newest first. The operator's list wins a tie. */
export async function priceListsInUse(redis: RedisClient): Promise<readonly PriceList[]> {
  const key = redis.keys.priceList();
  const { lists } = await cache.get(redis, key, async (previous) => {
    const digest = (await redis.ask((client) => client.hget(key, 'digest'))) ?? undefined;
    if (previous && previous.digest === digest) return previous;
    const stored = digest === undefined ? undefined : await readStoredPriceList(redis);
    const loaded = stored?.providers ? [priceListOf(stored.date, stored.providers)] : [];
    // An older list still prices the models that only it has, such as self-hosted ones.
    const ordered = takesPrecedence(stored) ? [...loaded, bundledList] : [bundledList, ...loaded];
    return { digest: stored?.digest, lists: ordered };
  });
  return lists;
}
