import { type ILoadOptionsFunctions, type INodeListSearchResult, NodeApiError } from 'n8n-workflow';

import {
  type BrokerSettings,
  consumedQueues,
  formatError,
  isInternalQueue,
  ManagementApi,
  ValidationError,
  withRedis,
} from '../../../src/internal';
import { brokerIfConfigured, readRedisSettings } from './credentials';
import { field, type Field, type Shown } from './fields';

/**
 * Defines a Queue field in which the user types a name or picks it from a list. The node's `listSearch` methods must
 * include `search`.
 */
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

/** Makes a resource locator default to From List mode, for a queue or rate limit that must already exist. */
export const FROM_LIST = { default: { mode: 'list', value: '' } };

/**
 * Returns the trimmed value of a resource locator, or an empty string if it has none. Also accepts a plain string,
 * which hand-written workflows may contain.
 */
export function nameIn(given: unknown): string {
  const value = (given as { value?: unknown } | null | undefined)?.value ?? given;
  return typeof value === 'string' || typeof value === 'number' ? String(value).trim() : '';
}

/**
 * Returns a reader for a required resource locator. The reader throws a ValidationError with `hint` if the value is
 * empty.
 */
export const requiredName =
  (hint: string) =>
  (given: unknown, label: string): string => {
    const name = nameIn(given);
    if (name !== '') return name;
    throw new ValidationError(label, 'is empty', hint);
  };

/**
 * Lists the queues in the virtual host, excluding this package's internal queues. RabbitMQ can list queues only through
 * its management API, so without a Management URL this falls back to the queues that triggers have consumed.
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

/** Lists the queues that any Agent Swarm Trigger has consumed, as recorded in Redis. */
export async function searchConsumedQueues(
  this: ILoadOptionsFunctions,
  filter?: string,
): Promise<INodeListSearchResult> {
  return await withListErrors(this, 'queues', () => listConsumedQueues(this, filter));
}

async function listConsumedQueues(context: ILoadOptionsFunctions, filter: string | undefined) {
  return matching(await withRedis(await readRedisSettings(context), consumedQueues), filter);
}

/** Returns the first page, starting at `from`, that still has results after internal queues are filtered out. */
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
 * Loads a dropdown list and wraps any error for the editor. The cause and hint go into the description, because the
 * editor strips hyphens from the message. The editor shows a description only for a `NodeApiError`.
 *
 * @param what the plural noun for the list's entries, such as "queues"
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

/** Returns the names that contain `filter`, ignoring case, as dropdown entries. */
export function matching(names: readonly string[], filter = ''): INodeListSearchResult {
  const wanted = filter.trim().toLowerCase();
  const found = names.filter((name) => name.toLowerCase().includes(wanted));
  return { results: found.map((name) => ({ name, value: name })) };
}

export const vhostField = field.text(
  'Virtual Host',
  'Only needed if several virtual hosts have a queue with this name',
  { default: '/' },
);
