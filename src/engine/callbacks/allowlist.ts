import { isDeepStrictEqual } from 'node:util';

import { urlIn } from '../../base/core/values/urls';

/** The allowlist of an API client, which replaces the shared allowlist for that client. */
export interface ClientAllowlist {
  readonly name: string;
  readonly urls: readonly string[];
}

export interface Allowlists {
  /**
   * The shared allowlist of callback URLs. It applies to the Dispatch operation and to API clients without their own.
   */
  readonly addresses: readonly string[];
  readonly clients?: readonly ClientAllowlist[] | undefined;
}

/**
 * The result of checking a callback URL against the allowlists. The reasons for rejecting a URL are:
 *
 * - `other_…`: the sender's allowlist does not cover the URL. For example, `other_port` means that the closest entry
 *   has a different port.
 * - `ambiguous_path`: the path starts with an entry's path, but a server might resolve it to a path outside the entry.
 * - `reserved`: an entry covers the URL, but the URL belongs to another API client.
 */
export type UrlVerdict =
  | 'allowed'
  | `other_${'host' | 'scheme' | 'port' | 'path' | 'query'}`
  | 'ambiguous_path'
  | 'reserved';

/** Whether a shared or per-client allowlist is configured. Without an allowlist, no callbacks are sent. */
export const hasAllowlist = ({ addresses, clients = [] }: Allowlists): boolean =>
  addresses.length + clients.length > 0;

/** Parses an HTTP(S) URL. Returns undefined if it is invalid, has another scheme or contains credentials. */
export function parseUrl(text: string): URL | undefined {
  const url = urlIn(text);
  const isPlain = url && /^https?:$/.test(url.protocol) && url.username + url.password === '';
  return isPlain ? url : undefined;
}

/**
 * Checks whether a sender may use a callback URL. URLs are compared in normalised form: with the host in lower case,
 * and without default ports and dot segments.
 *
 * | entry | covers |
 * |---|---|
 * | `https://shop.example/hooks`, also with `/` or `/*` | that path and everything below it, with any query |
 * | `https://*.shop.example/` | every subdomain, but not `shop.example` |
 * | `https://shop.example/hook?account=7` | only that path, with these parameters and any others |
 *
 * @param client the API client that supplied the URL; undefined for other senders
 */
export function judge(
  url: URL,
  { addresses, clients = [] }: Allowlists,
  client?: string,
): UrlVerdict {
  const own = clients.filter(({ name }) => name === client);
  const entries = entriesAtHost(url, own.length > 0 ? own.flatMap(({ urls }) => urls) : addresses);
  const covering = entries.filter((entry) => covers(entry, url));
  if (covering.length === 0) return mismatchOf(url, entries);
  if (client === undefined) return 'allowed';
  // If a URL matches the allowlists of two clients, it belongs to the client with the more specific entry. If the two
  // entries are identical, both clients may use the URL.
  const isOverruled = (rival: URL) =>
    own.length > 0 && covering.some((entry) => covers(rival, entry));
  const others = clients.flatMap(({ name, urls }) => (name === client ? [] : urls));
  const isReserved = entriesAtHost(url, others).some(
    (rival) => isAtOrigin(rival, url) && mayReach(rival, url) && !isOverruled(rival),
  );
  return isReserved ? 'reserved' : 'allowed';
}

/**
 * Returns which part of a rejected URL differs from the closest allowlist entry.
 *
 * @param entries the entries for the URL's host, none of which covers the URL
 */
function mismatchOf(url: URL, entries: readonly URL[]): UrlVerdict {
  if (entries.length === 0) return 'other_host';
  if (entries.every(({ protocol }) => protocol !== url.protocol)) return 'other_scheme';
  const near = entries.filter((entry) => isAtOrigin(entry, url));
  if (near.length === 0) return 'other_port';
  if (near.some((entry) => entry.search !== '' && pathOf(entry) === pathOf(url)))
    return 'other_query';
  const isBelowOne = near.some((entry) => !entry.search && isBelow(url.pathname, pathOf(entry)));
  return isBelowOne ? 'ambiguous_path' : 'other_path';
}

/** Cache of parsed allowlist entries. One request may have 1,000 URLs to compare with every client's entries. */
const parsedEntries = new Map<string, URL | undefined>();

function entriesAtHost(url: URL, entries: readonly string[]): URL[] {
  return entries.flatMap((text) => {
    if (!parsedEntries.has(text)) parsedEntries.set(text, parseUrl(text));
    const entry = parsedEntries.get(text);
    return entry && isAtHost(entry, url) ? [entry] : [];
  });
}

const isAtHost = ({ hostname }: URL, url: URL): boolean =>
  hostname.startsWith('*.') ? url.hostname.endsWith(hostname.slice(1)) : url.hostname === hostname;

const isAtOrigin = (entry: URL, url: URL): boolean =>
  isAtHost(entry, url) && url.protocol === entry.protocol && url.port === entry.port;

export const pathOf = ({ pathname }: URL): string => pathname.replace(/\/\*?$/, '');
const isBelow = (path: string, base: string): boolean => `${path}/`.startsWith(`${base}/`);

/** Detects sequences that allow path traversal on servers that decode them. */
const mayLeave = (path: string): boolean => /%2e|%2f|%5c|%25|\.\./i.test(path);

/** Whether an allowlist entry unambiguously covers a URL. */
function covers(entry: URL, url: URL): boolean {
  if (!isAtOrigin(entry, url)) return false;
  const path = pathOf(entry);
  const { pathname } = url;
  if (entry.search === '')
    return path === '' || (isBelow(pathname, path) && !mayLeave(pathname.slice(path.length)));
  const hasOnly = (name: string) =>
    url.searchParams.has(name) && isDeepStrictEqual(valuesOf(url, name), valuesOf(entry, name));
  return pathOf(url) === path && [...entry.searchParams.keys()].every(hasOnly);
}

/**
 * Whether a lenient server (which ignores case or decodes `%2f`, say) might route `url` to the allowlist entry's
 * endpoint. The caller has checked that the origins match.
 */
function mayReach(entry: URL, url: URL): boolean {
  const hasValue = ([name, value]: [string, string]) => valuesOf(url, name).includes(value);
  const isAtPath = mayLeave(url.pathname) || isBelow(lenientPath(url), lenientPath(entry));
  return isAtPath && [...entry.searchParams].every(hasValue);
}

/** Returns the path as a lenient server sees it: decoded, lower-cased, without path parameters or empty segments. */
function lenientPath(url: URL): string {
  const decode = (_escape: string, hex: string) => String.fromCharCode(parseInt(hex, 16));
  const decoded = pathOf(url).replace(/%([\da-f]{2})/gi, decode);
  return decoded
    .toLowerCase()
    .replace(/;[^/]*/g, '')
    .replace(/\/(?=\/|$)/g, '');
}

/** Returns the values of a query parameter under all its spellings: PHP reads `a.b` and `a_b[]` as `a_b`. */
function valuesOf({ searchParams }: URL, name: string): string[] {
  const plain = (text: string) => text.toLowerCase().replace(/\[[^[\]]*\]|[^\p{L}\d]/gu, '');
  return [...searchParams].flatMap(([key, value]) => (plain(key) === plain(name) ? [value] : []));
}
