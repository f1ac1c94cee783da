import { isDeepStrictEqual } from 'node:util';

/*
 * Which callback URLs a sender may use. URLs are compared as they are requested: with the host in lower case, and without
 * default ports and dot segments.
 *
 * | entry | covers |
 * |---|---|
 * | `https://shop.example/hooks`, also with `/` or `/*` | that path and everything below it, with any query |
 * | `https://*.shop.example/` | every subdomain, but not `shop.example` |
 * | `https://shop.example/hook?account=7` | only that path, with these parameters and any others |
 */

/** The allowlist of an API client, which replaces the shared allowlist for that client. */
export interface ClientAllowlist {
  readonly name: string;
  readonly urls: readonly string[];
}

export interface Allowlists {
  /** The shared allowlist: for Dispatch, and for API clients that have none of their own. */
  readonly addresses: readonly string[];
  readonly clients?: readonly ClientAllowlist[] | undefined;
}

/**
 * - `other_…`: no entry of the sender's allowlist covers the URL, and this part differs from the closest entry
 * - `ambiguous_path`: the path begins with that of an entry, but a server might resolve it to another
 * - `reserved`: an entry covers it, but it belongs to another API client
 */
export type Verdict =
  | 'allowed'
  | `other_${'host' | 'scheme' | 'port' | 'path' | 'query'}`
  | 'ambiguous_path'
  | 'reserved';

/** Whether any sender can get callbacks. */
export const hasAllowlist = ({ addresses, clients = [] }: Allowlists): boolean =>
  addresses.length + clients.length > 0;

/** Undefined for anything but an HTTP URL without credentials. */
export function parseUrl(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPlain = url && /^https?:$/.test(url.protocol) && url.username + url.password === '';
  return isPlain ? url : undefined;
}

/** @param client the API client that gave the URL; undefined for other senders */
export function judge(url: URL, { addresses, clients = [] }: Allowlists, client?: string): Verdict {
  const own = clients.filter(({ name }) => name === client);
  const entries = entriesAtHost(url, own.length > 0 ? own.flatMap(({ urls }) => urls) : addresses);
  const covering = entries.filter((entry) => covers(entry, url));
  if (covering.length === 0) return mismatchOf(url, entries);
  if (client === undefined) return 'allowed';
  // Where the allowlists of two clients overlap, the narrower entry wins, and equal entries are shared.
  const isOverruled = (rival: URL) =>
    own.length > 0 && covering.some((entry) => covers(rival, entry));
  const others = clients.flatMap(({ name, urls }) => (name === client ? [] : urls));
  const isReserved = entriesAtHost(url, others).some(
    (rival) => isAtOrigin(rival, url) && mayReach(rival, url) && !isOverruled(rival),
  );
  return isReserved ? 'reserved' : 'allowed';
}

/** @param entries those for the URL's host, none of which covers it */
function mismatchOf(url: URL, entries: readonly URL[]): Verdict {
  if (entries.length === 0) return 'other_host';
  if (entries.every(({ protocol }) => protocol !== url.protocol)) return 'other_scheme';
  const near = entries.filter((entry) => isAtOrigin(entry, url));
  if (near.length === 0) return 'other_port';
  if (near.some((entry) => entry.search !== '' && pathOf(entry) === pathOf(url)))
    return 'other_query';
  const isBelowOne = near.some((entry) => !entry.search && isBelow(url.pathname, pathOf(entry)));
  return isBelowOne ? 'ambiguous_path' : 'other_path';
}

/** Parsed entries. A request may have 1,000 URLs, each of which is compared with the entries of all clients. */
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

/** Some servers decode these sequences, and then leave the path. */
const mayLeave = (path: string): boolean => /%2e|%2f|%5c|%25|\.\./i.test(path);

/** Whether a URL is certainly within the entry. */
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

/** Whether any server might route a URL at the entry's origin to the entry, however leniently it reads URLs. */
function mayReach(entry: URL, url: URL): boolean {
  const hasValue = ([name, value]: [string, string]) => valuesOf(url, name).includes(value);
  const isAtPath = mayLeave(url.pathname) || isBelow(lenientPath(url), lenientPath(entry));
  return isAtPath && [...entry.searchParams].every(hasValue);
}

/** Decoded, in lower case, and without path parameters and empty segments. */
function lenientPath(url: URL): string {
  const decode = (_escape: string, hex: string) => String.fromCharCode(parseInt(hex, 16));
  const decoded = pathOf(url).replace(/%([\da-f]{2})/gi, decode);
  return decoded
    .toLowerCase()
    .replace(/;[^/]*/g, '')
    .replace(/\/(?=\/|$)/g, '');
}

/** The values of a query parameter under all its spellings: PHP reads `a.b` and `a_b[]` as `a_b`. */
function valuesOf({ searchParams }: URL, name: string): string[] {
  const plain = (text: string) => text.toLowerCase().replace(/\[[^[\]]*\]|[^\p{L}\d]/gu, '');
  return [...searchParams].flatMap(([key, value]) => (plain(key) === plain(name) ? [value] : []));
}
