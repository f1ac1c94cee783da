import { ValidationError } from '../errors';
import { cleanText, shown, unquoted } from './text';
import { urlIn } from './urls';

/** The settings in a URL, named as in the credential. A setting that the URL leaves out is absent. */
interface UrlSettings {
  username?: string;
  password?: string;
  vhost?: string;
  database?: number;
  heartbeatSeconds?: number;
}

export interface ServerUrl {
  readonly hosts: readonly { readonly host: string; readonly port?: number }[];
  readonly tls: boolean;
  readonly settings: Readonly<UrlSettings>;
  /** The quoted names of the query parameters that cannot be applied. */
  readonly unsupported: readonly string[];
}

interface Format {
  /** The schemes without TLS. The TLS scheme appends an `s`. */
  readonly schemes: readonly string[];
  readonly example: string;
  /** Returns undefined if the path is invalid. */
  path(path: string): UrlSettings | undefined;
  /** Returns undefined if the query parameter cannot be applied. */
  parameter(name: string, value: string): UrlSettings | undefined;
}

const wholeNumber = (name: keyof UrlSettings, text: string): UrlSettings | undefined =>
  /^\d+$/.test(text) ? { [name]: Number(text) } : undefined;

/** Parameters that ask for what the client does anyway: it tries IPv4 and IPv6, and verifies certificates. */
const REDIS_DEFAULTS = /^(?:family=[046]|ssl_cert_reqs=(?:cert_)?required)$/i;

const FORMATS: Readonly<Record<'rabbitmq' | 'redis', Format>> = {
  rabbitmq: {
    schemes: ['amqp'],
    example: 'amqp://user:password@host:5672/vhost',
    path: (path) => (/^(?:[^/]+|\/)$/.test(path) ? { vhost: decoded(path) } : undefined),
    parameter: (name, value) =>
      name === 'heartbeat' ? wholeNumber('heartbeatSeconds', value) : undefined,
  },
  redis: {
    schemes: ['redis', 'valkey'],
    example: 'redis://user:password@host:6379/0',
    path: (path) => wholeNumber('database', path),
    parameter(name, value) {
      if (name === 'db') return wholeNumber('database', value);
      return REDIS_DEFAULTS.test(`${name}=${value}`) ? {} : undefined;
    },
  },
};

/**
 * Parses `scheme://user:password@host:port,host:port/path?name=value`, also as a line of an environment file. `URL`
 * accepts neither several hosts nor a password that was pasted without encoding, so it parses only each host.
 *
 * @throws ValidationError without the URL, which may contain a password
 */
export function readServerUrl(
  server: keyof typeof FORMATS,
  text: string,
  field: string,
): ServerUrl {
  const format = FORMATS[server];
  const url = unquoted(cleanText(text).replace(/^\w+=/, '')) ?? '';
  const invalid = new ValidationError(field, 'is not a valid URL', `Use ${format.example}.`);
  const [start, rest] = splitAtFirst(url, '://');
  const scheme = start.toLowerCase();
  const tls = format.schemes.some((plain) => scheme === `${plain}s`);
  if (!tls && !format.schemes.includes(scheme)) throw invalid;
  if (/[\s,;](?:amqp|redis|valkey)s?:\/\//i.test(url)) {
    const hint = 'Use one URL, and separate its hosts with commas.';
    throw new ValidationError(field, 'contains several URLs', hint);
  }

  const at = rest.lastIndexOf('@');
  const [user, password] = splitAtFirst(rest.slice(0, Math.max(at, 0)), ':');
  const [address, query] = splitAtFirst(rest.slice(at + 1), '?');
  const [authority, path] = splitAtFirst(address, '/');
  const settings = path === '' ? {} : format.path(path);
  if (!settings) throw invalid;
  if (user) settings.username = decoded(user);
  if (password) settings.password = decoded(password);

  const hosts = authority.split(',').map((one) => {
    const { hostname, port } = urlIn(`redis://${one.trim()}`) ?? {};
    if (!hostname) throw invalid;
    // Strip the brackets that enclose an IPv6 address in a URL.
    return { host: hostname.replace(/^\[(.*)\]$/, '$1'), ...(port && { port: Number(port) }) };
  });
  const unsupported: string[] = [];
  for (const [name, value] of new URLSearchParams(query)) {
    const more = format.parameter(name, value);
    if (more) Object.assign(settings, more);
    else unsupported.push(shown(name));
  }
  return { hosts, tls, settings, unsupported };
}

function splitAtFirst(text: string, separator: string): [before: string, after: string] {
  const [before = '', ...after] = text.split(separator);
  return [before, after.join(separator)];
}

/**
 * Percent-decodes a part of a URL. Users also paste passwords unencoded, so invalid escapes are left as they are.
 */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
