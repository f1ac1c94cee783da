import { request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { text as readText } from 'node:stream/consumers';

import { z } from 'zod/v4';

import {
  type AgentSwarmError,
  messageOf,
  RejectedError,
  UnavailableError,
  ValidationError,
} from '../core/errors';
import type { Fields } from '../core/fields';
import { urlIn } from '../core/values/urls';
import { type BrokerSettings, tlsOptions } from '../domain/settings';
import { explain, explainSocketError, type KnownError } from '../core/socketErrors';
import { shellCommand } from '../core/commands';
import type { BrokerIdentity } from './connection';

/** The arguments of a queue, and the policies that apply to it. */
export interface QueueSettings {
  readonly type: string;
  /** The arguments that the queue was declared with, such as `x-delivery-limit`. */
  readonly arguments: Readonly<Record<string, unknown>>;
  /** The effective settings from all policies that apply to the queue, such as `delivery-limit`. */
  readonly policy: Readonly<Record<string, unknown>>;
}

/** The queues, exchanges and bindings of a virtual host, in the format of a RabbitMQ definitions file. */
export interface Topology {
  readonly queues: readonly (Fields & QueueSettings & { readonly name: string })[];
  readonly exchanges: readonly Fields[];
  readonly bindings: readonly Fields[];
}

const PAGE_SIZE = 100;
/** Timeout for a complete response. It is generous because a broker with many queues responds slowly. */
const RESPONSE_TIMEOUT_MS = 20_000;

/** Some RabbitMQ versions serialise an empty object as an empty array. */
const objectSchema = z.preprocess(
  (value) => (Array.isArray(value) || value === null ? {} : value),
  z.record(z.string(), z.unknown()).default({}),
);
const overviewSchema = z.object({ rabbitmq_version: z.string(), cluster_name: z.string() });
const declaredSchema = z.array(z.looseObject({ arguments: objectSchema }));
const queuesSchema = z.array(
  z.looseObject({
    name: z.string(),
    type: z.string().default('classic'),
    arguments: objectSchema,
    effective_policy_definition: objectSchema,
  }),
);
const QUEUE_COLUMNS = 'name,vhost,type,durable,auto_delete,arguments,effective_policy_definition';
const pageSchema = z.object({
  items: z.array(z.object({ name: z.string(), messages_unacknowledged: z.number().optional() })),
  page: z.number(),
  page_count: z.number(),
});

/**
 * A client for RabbitMQ's management API, which has queue details that AMQP does not expose. It uses the broker's
 * login, whose user needs the `management` tag. For an https:// URL it also uses the broker's TLS settings.
 *
 * @throws AgentSwarmError with a hint, from every method
 */
export class ManagementApi {
  private readonly base: URL;

  /** @throws ValidationError when the settings have no URL */
  constructor(private readonly settings: BrokerSettings) {
    if (settings.managementUrl === '') {
      throw new ValidationError(
        'Management URL',
        'is empty in the credential',
        'Enter a URL such as http://rabbit-1:15672.',
      );
    }
    this.base = new URL(`${settings.managementUrl}/`);
  }

  /** Returns the version and cluster name of the broker behind this API. */
  async overview(): Promise<BrokerIdentity> {
    const found = await this.get('api/overview', overviewSchema);
    return { version: found.rabbitmq_version, cluster: found.cluster_name };
  }

  /**
   * Lists the virtual host's queues, sorted by name, 100 per page. The unacked count lags by a few seconds, and is
   * absent if RabbitMQ does not collect that statistic.
   *
   * @param page the page number, starting at 1
   * @param filter a substring that the queue names must contain
   */
  async queues({ page = 1, filter = '' } = {}) {
    const query = new URLSearchParams({
      page: String(page),
      page_size: String(PAGE_SIZE),
      columns: 'name,messages_unacknowledged',
      sort: 'name',
      ...(filter !== '' && { name: filter, use_regex: 'false' }),
    });
    const found = await this.get(`${this.pathOf('queues')}?${query.toString()}`, pageSchema);
    return {
      queues: found.items.map(({ name, messages_unacknowledged: unacked }) => ({ name, unacked })),
      last: found.page >= found.page_count,
    };
  }

  /** Returns the virtual host's queues, exchanges and bindings. The result may lag by a few seconds. */
  async topology(): Promise<Topology> {
    const [queues, exchanges, bindings] = await Promise.all([
      this.get(`${this.pathOf('queues')}?columns=${QUEUE_COLUMNS}`, queuesSchema),
      this.get(this.pathOf('exchanges'), declaredSchema),
      this.get(this.pathOf('bindings'), declaredSchema),
    ]);
    return {
      queues: queues.map(({ effective_policy_definition: policy, ...queue }) => ({
        ...queue,
        policy,
      })),
      exchanges,
      bindings,
    };
  }

  /** Returns the URL of a queue's page in RabbitMQ's management UI. */
  pageOf(queue: string): string {
    const vhost = encodeURIComponent(this.settings.vhost);
    return new URL(`#/queues/${vhost}/${encodeURIComponent(queue)}`, this.base).href;
  }

  private pathOf(kind: 'queues' | 'exchanges' | 'bindings'): string {
    return `api/${kind}/${encodeURIComponent(this.settings.vhost)}`;
  }

  private async get<T>(path: string, schema: z.ZodType<T>): Promise<T> {
    const { status, location, text } = await this.request(new URL(path, this.base));
    if (status === 200) {
      try {
        return schema.parse(JSON.parse(text));
      } catch {
        // The response did not come from a management API. `managementCause` below reports that.
      }
    }
    throw managementCause(`HTTP ${status} ${location} ${text}`, this.settings);
  }

  private async request(url: URL): Promise<{ status: number; location: string; text: string }> {
    const { username, password, connectTimeoutMs } = this.settings;
    const isSecure = url.protocol === 'https:';
    const options = {
      // Use no HTTP agent, because it would keep idle connections open between polls.
      agent: false,
      auth: `${username}:${password}`,
      headers: { accept: 'application/json' },
      timeout: connectTimeoutMs,
      signal: AbortSignal.timeout(connectTimeoutMs + RESPONSE_TIMEOUT_MS),
      ...(isSecure && this.tlsFor(url.hostname)),
    };
    try {
      return await new Promise((resolve, reject) => {
        const request = (isSecure ? httpsRequest : httpRequest)(url, options, (response) => {
          const { statusCode: status = 0, headers } = response;
          const { location = '' } = headers;
          readText(response).then((text) => resolve({ status, location, text }), reject);
        });
        request.on('timeout', () => request.destroy(new Error('aborted: the server is silent')));
        request.on('error', reject);
        request.end();
      });
    } catch (error) {
      throw managementCause(error, this.settings);
    }
  }

  /**
   * Returns the TLS options for the API. The Server Name setting only applies if the API is on one of the broker's
   * hosts, because another host has its own certificate.
   */
  private tlsFor(hostname: string) {
    const { tls, hosts } = this.settings;
    if (!tls) return {};
    const isBroker = hosts.some(({ host }) => host === hostname.replace(/^\[|\]$/g, ''));
    return tlsOptions(isBroker ? tls : { ...tls, serverName: '' });
  }
}

/** Matches a trailing `/api` or trailing slashes, which a URL copied from a browser may have. */
const PAGE = /(?:\/api\/*|(?<!\/)\/+)$/;

/**
 * Normalises a management API URL, which may have been copied from a browser: `http://rabbit-1:15672/#/queues`.
 *
 * @param label the field's label, for error messages
 * @returns the base URL without a trailing slash, or undefined if `text` is undefined
 * @throws ValidationError when `text` is not an HTTP URL, or contains credentials
 */
export function readManagementUrl(label: string, text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  const url = urlIn(text);
  if (!url || !/^https?:$/.test(url.protocol)) {
    throw new ValidationError(
      label,
      // Do not quote the input in the error, because it may contain a password.
      'is not an http:// or https:// URL',
      'Enter the URL of the management UI, such as http://rabbit-1:15672.',
    );
  }
  if (url.username !== '' || url.password !== '') {
    throw new ValidationError(
      label,
      'contains a user or password',
      'Remove them from the URL: the management API also uses Username and Password.',
    );
  }
  return `${url.origin}${url.pathname.replace(PAGE, '')}`;
}

const NAME = 'RabbitMQ management';
const URL_HINT =
  'Enter the URL of the management UI, usually http://<host>:15672. It requires the management plugin: rabbitmq-plugins enable rabbitmq_management.';

/**
 * Converts a failed management API request to an AgentSwarmError with a hint.
 *
 * @param error Node's error, or the response as a string: `HTTP <status> <location> <body>`
 */
function managementCause(error: unknown, settings: BrokerSettings): AgentSwarmError {
  const { managementUrl: where } = settings;
  const text = messageOf(error);
  const tls = where.startsWith('https:');
  // Never attach the response text as the error's `cause`, because it may contain secrets.
  const cause = error instanceof Error ? error : undefined;
  const known =
    explain(MANAGEMENT_ERRORS, text, settings, cause) ??
    explainSocketError(error, { name: NAME, where, tls, hostField: 'Management URL' });
  if (known?.code === 'tls' && !settings.tls && /Certificate|Client Key/.test(known.hint)) {
    // The standard hint points to the credential's certificate fields, which are hidden while TLS is off. Use another
    // hint.
    return new RejectedError(
      'tls',
      known.message,
      "The broker's TLS fields also apply to the management API, but only while TLS is switched on. Otherwise use a URL with a publicly trusted certificate, or an http:// URL.",
      { cause },
    );
  }
  return (
    known ??
    new UnavailableError('disconnected', `${NAME} at ${where}: ${text}`, 'Check Management URL.', {
      cause,
    })
  );
}

/** Known error responses, as worded by RabbitMQ 3.10 to 4.0. A reverse proxy may word its errors differently. */
const MANAGEMENT_ERRORS: readonly KnownError<BrokerSettings>[] = [
  {
    seen: /^HTTP 40[13] .*not management user/is,
    code: 'permission_denied',
    problem: ({ managementUrl, username }) =>
      `${NAME} at ${managementUrl} recognizes user "${username}", but the user has no tag that allows access.`,
    hint: ({ username }) => `Run ${tagCommand(username)} to add the tag.`,
  },
  {
    seen: /^HTTP 40[13] .*via localhost/is,
    code: 'authentication_failed',
    problem: ({ managementUrl, username }) =>
      `${NAME} at ${managementUrl} accepts user "${username}" only from localhost.`,
    hint: 'Use a user other than "guest".',
  },
  {
    seen: /^HTTP 40[13] /,
    code: 'authentication_failed',
    problem: ({ managementUrl, username }) =>
      `${NAME} at ${managementUrl} rejected user "${username}".`,
    hint: ({ username, vhost }) =>
      `Check Username and Password, which the management API also uses. The user needs permissions in virtual host "${vhost}" and the management tag. Run ${tagCommand(username)} to add the tag.`,
  },
  {
    seen: /^HTTP 3\d\d (\S+)/,
    code: 'unsupported',
    problem: ({ managementUrl }, location) => {
      // Omit the redirect URL's query, which may contain a token.
      const { origin, pathname } = new URL(location, managementUrl);
      return `${managementUrl} redirects to ${origin}${pathname === '/' ? '' : pathname}.`;
    },
    hint: 'Enter that URL in Management URL.',
  },
  {
    seen: /^HTTP 404 .*Object Not Found/is,
    code: 'vhost_not_found',
    problem: ({ managementUrl, vhost }) =>
      `${NAME} at ${managementUrl} has no virtual host "${vhost}".`,
    hint: 'Correct Virtual Host, or enter the Management URL of the broker that has it.',
  },
  {
    seen: /^HTTP (5\d\d) /,
    code: 'disconnected',
    problem: ({ managementUrl }, status) =>
      `${NAME} at ${managementUrl} is unavailable (HTTP ${status}).`,
    hint: 'It may be starting or stopping, or a proxy in front of it cannot reach it.',
  },
  {
    // Any other HTTP response, a non-HTTP response, or a hang-up, which is how a TLS port may react to plain HTTP.
    seen: /^HTTP |Parse Error|socket hang up/,
    code: 'unsupported',
    problem: ({ managementUrl }) =>
      `The server at ${managementUrl} is not RabbitMQ's management API.`,
    hint: ({ managementUrl }) =>
      managementUrl.startsWith('https:')
        ? URL_HINT
        : `${URL_HINT} If it uses TLS, start the URL with https://.`,
  },
  {
    seen: /aborted/,
    code: 'timeout',
    problem: ({ managementUrl }) => `${managementUrl} did not respond in time.`,
    hint: 'Check Management URL. A firewall may block the port, or another service may be using it.',
  },
];

function tagCommand(username: string): string {
  return shellCommand('rabbitmqctl set_user_tags', [username, 'management']);
}
