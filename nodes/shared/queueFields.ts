import { type ILoadOptionsFunctions, type INodeListSearchResult, NodeApiError } from 'n8n-workflow';

import {
  type BrokerSettings,
  consumedQueues,
  formatError,
  isInternalQueue,
  ManagementApi,
  ValidationError,
  withRedis,
} from '../../src';
import { brokerIfConfigured, redisOf } from './credentials';
import { type Field, field, type Shown } from './fields';

/** A queue by its name, or from a list. The methods of the node must include the search. */
export const queueField = (
  search: 'searchQueues' | 'searchConsumedQueues',
  more: { readonly description: string; readonly show?: Shown } & Partial<
    Pick<Field, 'default' | 'hint'>
  >,
) =>
  field.locator('Queue', search, {
    placeholder: 'e.g. documents',
    default: { mode: search === 'searchQueues' ? 'name' : 'list', value: '' },
    ...more,
  });

/** For a queue or rate limit that exists before the node needs it. */
export const FROM_LIST = { default: { mode: 'list', value: '' } };

/**
 * The trimmed name in a resource locator. Workflows that were written by hand may have plain text instead. Empty when
 * there is none.
 */
export function nameIn(given: unknown): string {
  const value = (given as { value?: unknown } | null | undefined)?.value ?? given;
  return typeof value === 'string' || typeof value === 'number' ? String(value).trim() : '';
}

/** Reads the name in a resource locator. It throws a ValidationError when there is none. */
export const requiredName =
  (hint: string) =>
  (given: unknown, label: string): string => {
    const name = nameIn(given);
    if (name !== '') return name;
    throw new ValidationError(label, 'is empty', hint);
  };

/**
 * Lists the queues of the virtual host, without those that the pack creates for itself. Without a Management URL
 * RabbitMQ cannot list queues: then these are the queues that triggers have consumed.
 */
export async function searchQueues(
  this: ILoadOptionsFunctions,
  filter?: string,
  paginationToken?: string,
): Promise<INodeListSearchResult> {
  return await withListErrors(this, 'queues', async () => {
    const broker = await brokerIfConfigured(this);
    return !broker?.managementUrl
      ? await listConsumedQueues(this, filter)
      : await searchPages(broker, filter?.trim(), Number(paginationToken ?? 1));
  });
}

/** Lists the queues that triggers with this Redis have consumed. */
export async function searchConsumedQueues(
  this: ILoadOptionsFunctions,
  filter?: string,
): Promise<INodeListSearchResult> {
  return await withListErrors(this, 'queues', () => listConsumedQueues(this, filter));
}

async function listConsumedQueues(context: ILoadOptionsFunctions, filter: string | undefined) {
  return matching(await withRedis(await redisOf(context), consumedQueues), filter);
}

/** Returns the first page, from the given one on, that has a queue to show. */
async function searchPages(
  broker: BrokerSettings,
  filter: string | undefined,
  from: number,
): Promise<INodeListSearchResult> {
  const api = new ManagementApi(broker);
  for (let page = from; ; page += 1) {
    const { queues, last } = await api.queues({ page, filter });
    const results = queues
      .filter(({ name }) => !isInternalQueue(name))
      .map(({ name }) => ({ name, value: name, url: api.pageOf(name) }));
    if (last) return { results };
    if (results.length > 0) return { results, paginationToken: String(page + 1) };
  }
}

/**
 * Loads a list. The editor shows the description of an error only if it is a NodeApiError, and removes hyphens from its
 * message. So cause and hint are in the description.
 *
 * @param what the entries are, such as "queues"
 */
export async function withListErrors(
  context: ILoadOptionsFunctions,
  what: string,
  load: () => Promise<INodeListSearchResult>,
): Promise<INodeListSearchResult> {
  try {
    return await load();
  } catch (error) {
    throw new NodeApiError(
      context.getNode(),
      {},
      { message: `The list of ${what} could not be loaded.`, description: formatError(error) },
    );
  }
}

/** The names that contain the filter, as entries of a list. */
export function matching(names: readonly string[], filter = ''): INodeListSearchResult {
  const wanted = filter.trim().toLowerCase();
  const found = names.filter((name) => name.toLowerCase().includes(wanted));
  return { results: found.map((name) => ({ name, value: name })) };
}
