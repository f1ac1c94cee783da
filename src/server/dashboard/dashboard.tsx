import type { Context, Hono, MiddlewareHandler } from 'hono';
import { deleteCookie, getCookie, setCookie } from 'hono/cookie';
import { html } from 'hono/html';

import { RejectedError } from '../../base/core/errors';
import { shorten } from '../../base/core/text';
import type { BrokerSettings, RedisSettings } from '../../base/domain/settings';
import { type WithRedis, withRedisOf } from '../../base/redis/client';
import {
  readCurrentQueues,
  type RegisteredQueue,
  registeredQueue,
} from '../../engine/queues/queues';
import { Operator } from '../../operations/actions/operator';
import { urlOf } from './forms';
import { BareFrame, Frame, type Notice, type Screen } from './frame';
import { observe } from './observation';
import type { User } from './session';
import { type View, ViewContext } from './ui/view';
import { Watcher } from './watcher';

export interface DashboardSettings {
  /** The environment name that every screen shows, such as `production`. */
  readonly name: string;
  /** The URL of the n8n editor without a trailing slash. When it is empty, executions are not linked. */
  readonly editorUrl: string;
  /** Disables every route that changes something. */
  readonly readOnly: boolean;
  /** Receives each entry of the audit log. */
  logAct(entry: object): void;
}

export interface Env {
  Variables: { user: User };
}

export type App = Hono<Env>;

const NOTICE_COOKIE = 'agent_swarm_notice';
/** Maximum length of a notice in characters, chosen so that its percent-encoded form fits in a 4 KB cookie. */
const MAX_NOTICE = 440;

export const withoutBroker = (): RejectedError =>
  new RejectedError(
    'not_found',
    'Tasks, swarms and dead letters need RabbitMQ, and this dashboard was started without it.',
    'Set RABBITMQ_URL or add --rabbitmq, and restart agent-swarm serve.',
  );

/** Services that all dashboard routes share: server access, rendering, permission checks and the audit log. */
export class Dashboard {
  readonly withRedis: WithRedis;
  readonly watcher: Watcher;
  /** False if the dashboard runs without RabbitMQ, and shows only costs, budgets and rate limits. */
  readonly hasQueues: boolean;

  constructor(
    private readonly settings: DashboardSettings,
    readonly brokerIfAny: BrokerSettings | undefined,
    readonly redis: RedisSettings,
  ) {
    this.withRedis = withRedisOf(redis);
    this.watcher = new Watcher((previous) => observe(brokerIfAny, redis, previous));
    this.hasQueues = brokerIfAny !== undefined;
  }

  /** @throws RejectedError if the dashboard runs without RabbitMQ */
  get broker(): BrokerSettings {
    if (!this.brokerIfAny) throw withoutBroker();
    return this.brokerIfAny;
  }

  /**
   * Middleware for actions and their confirmation screens. Responds with 404 on a read-only dashboard, and 403 to a
   * read-only user.
   */
  readonly onlyIfAllowed: MiddlewareHandler<Env> = async (context, next) => {
    if (this.settings.readOnly) return await context.notFound();
    if (!context.get('user').mayAct) return context.text('Your login is read-only.\n', 403);
    return await next();
  };

  viewOf(context: Context<Env>): View {
    const { readOnly, editorUrl } = this.settings;
    const { mayAct } = context.get('user');
    return {
      mayAct: mayAct && !readOnly,
      mayReadInput: mayAct,
      here: urlOf(context),
      editorUrl,
      hasQueues: this.hasQueues,
    };
  }

  async render(context: Context<Env>, screen: Screen): Promise<Response> {
    const { name } = this.settings;
    const user = context.get('user') as User | undefined;
    const document = user ? (
      <ViewContext.Provider value={this.viewOf(context)}>
        <Frame
          screen={screen}
          name={name}
          user={user}
          status={await this.watcher.recent()}
          notice={takeNotice(context)}
        />
      </ViewContext.Provider>
    ) : (
      <BareFrame screen={screen} name={name} />
    );
    return await context.html(html`<!doctype html>${document}`);
  }

  /**
   * Redirects after an action, passing the notice in a flash cookie. Also invalidates the cached status, so that the
   * next screen reflects the action.
   */
  redirect(context: Context<Env>, to: string, { text, isWarning }: Notice): Response {
    this.watcher.invalidate();
    const value = (isWarning ? '!' : '.') + shorten(text, MAX_NOTICE);
    setCookie(context, NOTICE_COOKIE, value, { httpOnly: true, sameSite: 'Strict', maxAge: 60 });
    return context.redirect(to, 303);
  }

  /** Returns the operator of a request. The dashboard does not act if it cannot write to the audit log. */
  operatorOf(context: Context<Env>, onEntry = this.settings.logAct): Operator {
    const { name } = context.get('user');
    return new Operator({ name, withRedis: this.withRedis, requiresLog: true, onEntry });
  }

  /** Returns the queues registered for this virtual host and key prefix, sorted by name. */
  async queues(): Promise<RegisteredQueue[]> {
    return await this.withRedis((redis) => readCurrentQueues(redis, this.broker.vhost));
  }

  /**
   * @throws RejectedError if the queue is not registered under this Redis key prefix, even if it exists in the virtual
   *   host
   */
  async queue(name: string): Promise<RegisteredQueue> {
    const [found, other] = (await this.queues()).filter(({ queue }) => queue === name);
    // Several queues have this name, so let `registeredQueue` throw its error, which explains how to resolve the
    // ambiguity.
    if (other) return await this.withRedis((redis) => registeredQueue(redis, name, other.vhost));
    if (found) return found;
    throw new RejectedError(
      'not_found',
      `No Agent Swarm Trigger with the Key Prefix "${this.redis.prefix}" has consumed "${name}".`,
      'Check that its workflow is published and its trigger has started, or open the dashboard of its environment.',
    );
  }
}

function takeNotice(context: Context<Env>): Notice | undefined {
  const value = getCookie(context, NOTICE_COOKIE);
  // A background refresh in another tab must not consume the one-time notice.
  if (!value || context.req.header('x-live-update')) return undefined;
  deleteCookie(context, NOTICE_COOKIE);
  return { text: value.slice(1), isWarning: value.startsWith('!') };
}
