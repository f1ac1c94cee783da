import {
  type AgentSwarmError,
  messageOf,
  type RejectedCode,
  RejectedError,
  UnavailableError,
} from './errors';

type TemporaryCode = 'unreachable' | 'disconnected' | 'timeout';

/**
 * A fixed message, or a function that builds the message.
 *
 * @param found the last capture group of the `seen` pattern, or the whole match if it has no groups
 */
type Text<Context> = string | ((context: Context, found: string) => string);

/** A RegExp, or an object whose `exec` returns the match and its capture groups as `RegExp.exec` does. */
export interface Matcher {
  exec(text: string): readonly string[] | null;
}

/** Maps a low-level error to a message and a hint for the user. */
export interface KnownError<Context> {
  /** The pattern to look for in the error's text. */
  readonly seen: Matcher;
  /** `unreachable`, `disconnected` and `timeout` produce an UnavailableError. Other codes produce a RejectedError. */
  readonly code: TemporaryCode | RejectedCode;
  readonly problem: Text<Context>;
  readonly hint: Text<Context>;
}

/**
 * Builds a user-facing error from the first entry of `table` that matches `text`. Returns undefined if none matches.
 */
export function explain<Context>(
  table: readonly KnownError<Context>[],
  text: string,
  context: Context,
  cause?: unknown,
): AgentSwarmError | undefined {
  for (const { seen, code, problem, hint } of table) {
    const match = seen.exec(text);
    if (!match) continue;
    const write = (part: Text<Context>) =>
      typeof part === 'string' ? part : part(context, match.at(-1) ?? '');
    return isTemporary(code)
      ? new UnavailableError(code, write(problem), write(hint), { cause })
      : new RejectedError(code, write(problem), write(hint), { cause });
  }
  return undefined;
}

function isTemporary(code: TemporaryCode | RejectedCode): code is TemporaryCode {
  return code === 'unreachable' || code === 'disconnected' || code === 'timeout';
}

/** Describes the target of a connection for error messages, using the labels of the credential form. */
export interface ConnectionTarget {
  readonly name: 'RabbitMQ' | 'Redis' | 'RabbitMQ management';
  /** A comma-separated list of `host:port`, or a URL, whose scheme determines whether TLS is used. */
  readonly where: string;
  readonly tls: boolean;
  /** The label of the credential field that holds the host or URL. */
  readonly hostField: string;
  /** A sentence about the server's usual ports, added to the hint when the port may be wrong. */
  readonly ports?: string;
}

/**
 * Translates a Node socket or TLS error into a user-facing error, and returns undefined for any other error. Both the
 * code and the message are matched, because the client libraries drop the code of some errors. A result with the code
 * `unreachable` guarantees that nothing was sent.
 */
export function explainSocketError(
  error: unknown,
  server: ConnectionTarget,
): AgentSwarmError | undefined {
  return explain(SOCKET_ERRORS, `${codeOf(error) ?? ''} ${messageOf(error)}`, server, error);
}

/** Returns an error's `code`. For an AggregateError of several attempts (IPv6, then IPv4), returns the first code. */
function codeOf(error: unknown): string | undefined {
  const { code, errors } = (error ?? {}) as { code?: unknown; errors?: unknown };
  if (typeof code === 'string') return code;
  return Array.isArray(errors) ? codeOf(errors[0]) : undefined;
}

/** Known TLS setup errors from OpenSSL and Node, followed by Node's socket errors. The first match wins. */
const SOCKET_ERRORS: readonly KnownError<ConnectionTarget>[] = [
  tlsError(
    /PACKET_LENGTH_TOO_LONG|WRONG_VERSION_NUMBER|packet length too long|wrong version number/,
    'the server does not use TLS on this port.',
    (server) => `Enter the TLS port, or ${switchTls(server, 'off')}.`,
  ),
  tlsError(
    /(?:ERR_TLS_CERT_ALTNAME_INVALID|does not match certificate's altnames)(?:.*in the cert's altnames: (.+)$)?/s,
    (names) => `its certificate is for a different host name${names && ` (${names})`}.`,
    (server) =>
      `Use a host name listed in the certificate${isUrl(server) ? '' : ', or enter one of its names in Server Name'}.`,
  ),
  tlsError(
    /CERT_HAS_EXPIRED|CERT_NOT_YET_VALID|certificate has expired|certificate is not yet valid/,
    'its certificate has expired, or is not valid yet.',
    'Renew the certificate, or correct the clock.',
  ),
  tlsError(
    /SELF_SIGNED|UNABLE_TO_|CERT_UNTRUSTED|self.signed certificate|unable to (get|verify)/,
    'its certificate is signed by a CA that n8n does not trust.',
    "Paste that CA's certificate into CA Certificate, which appears when TLS is on.",
  ),
  tlsError(
    /BAD_DECRYPT|bad decrypt|bad password read|INTERRUPTED_OR_CANCELLED/,
    'the client key could not be decrypted.',
    'Check Client Key and its passphrase.',
  ),
  tlsError(
    /ERR_OSSL|PEM routines|DECODER routines|key values mismatch/,
    'a certificate or key of the credential cannot be used.',
    'Check that CA Certificate, Client Certificate and Client Key are complete PEM blocks, and that the key matches the certificate.',
  ),
  tlsError(
    /ALERT_CERTIFICATE_EXPIRED|alert certificate expired/i,
    'the client certificate has expired.',
    'Renew it, then update Client Certificate and Client Key.',
  ),
  tlsError(
    /ALERT_UNKNOWN_CA|alert unknown ca/i,
    'the server does not trust the CA that signed the client certificate.',
    "Use a Client Certificate from a CA that the server trusts, or add this CA to the server's trust store.",
  ),
  tlsError(
    /ALERT_(CERTIFICATE_REQUIRED|BAD_CERTIFICATE|HANDSHAKE_FAILURE)|alert (certificate required|bad certificate|handshake failure)/i,
    'the server rejected the connection.',
    'The client certificate may be missing or wrong: check Client Certificate and Client Key.',
  ),
  tlsError(
    /^.*(?:\b(?:ERR_TLS|ERR_SSL|CERT)_|SSL routines).*$/s,
    (text) => text.trim(),
    'Check the TLS fields, and whether this port uses TLS.',
  ),
  {
    seen: /\b(ENOTFOUND|EAI_AGAIN)\b/,
    code: 'unreachable',
    problem: ({ name, where }, code) =>
      `The host name of ${name} cannot be resolved: ${where} (${code}).`,
    hint: ({ hostField }) =>
      `Check ${hostField}: the name must resolve on the machine that runs n8n.`,
  },
  {
    // ETIMEDOUT while connecting. On an established connection, ETIMEDOUT is reported as `disconnected` below.
    seen: /connect\b(?:(?!connect\b).)*?\b(ETIMEDOUT)\b/s,
    code: 'unreachable',
    problem: noResponse,
    hint: ({ hostField, tls, ports = '' }) =>
      `${checkHost(hostField)} ${tls ? 'The port may not use TLS.' : 'A firewall may block the port, or another service may be using it.'} ${ports}`.trim(),
  },
  {
    seen: /\b(ECONNREFUSED|EHOSTUNREACH|ENETUNREACH)\b/,
    code: 'unreachable',
    problem: noResponse,
    hint: ({ hostField, where }) =>
      /\b(localhost|127\.0\.0\.1|::1)\b/.test(where)
        ? `${checkHost(hostField)} Inside a container, localhost is the container itself: use the server's service or container name instead.`
        : checkHost(hostField),
  },
  {
    seen: /\b(ECONNRESET|EPIPE|ETIMEDOUT)\b/,
    code: 'disconnected',
    problem: ({ name, where }, code) => `${name} at ${where} dropped the connection (${code}).`,
    // The hint lists several possible causes, because the server may close the connection before the client has read
    // its error message.
    hint: (server) =>
      `It may be starting or stopping. ${server.tls ? 'A missing or wrong Client Certificate can also cause this.' : `If this port uses TLS, ${switchTls(server, 'on')}.`}`,
  },
];

function tlsError(
  seen: RegExp,
  reason: string | ((found: string) => string),
  hint: Text<ConnectionTarget>,
): KnownError<ConnectionTarget> {
  const problem = ({ name, where }: ConnectionTarget, found: string) =>
    `TLS with ${name} at ${where} failed: ${typeof reason === 'string' ? reason : reason(found)}`;
  return { seen, code: 'tls', problem, hint };
}

function noResponse({ name, where }: ConnectionTarget, code: string): string {
  return `Cannot connect to ${name} at ${where} (${code}).`;
}

function checkHost(field: string): string {
  return `Check ${field}, and that the server is running and reachable from n8n.`;
}

function switchTls(server: ConnectionTarget, to: 'on' | 'off'): string {
  if (!isUrl(server)) return `switch TLS ${to}`;
  return to === 'on' ? 'use https://' : 'use http://';
}

function isUrl({ where }: ConnectionTarget): boolean {
  return /^https?:\/\//.test(where);
}
