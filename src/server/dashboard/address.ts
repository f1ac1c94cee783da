import type { MiddlewareHandler } from 'hono';

import { HOUR_MS } from '../../base/core/time';
import { baseUrlOf, recordDashboardUrl } from '../../operations/monitoring/dashboardUrl';
import type { Dashboard, Env } from './dashboard';

/** Records where the dashboard can be opened. A failure only costs Run in Parallel its link, so it is ignored. */
export class DashboardAddress {
  private server = '';
  private last: { readonly url: string; readonly at: number } | undefined;

  constructor(private readonly dashboard: Dashboard) {}

  announce(server: string): void {
    this.server = server;
    this.record();
  }

  /** Takes the address from the live updates of an operator's browser. A viewer must not decide where links lead. */
  readonly learn: MiddlewareHandler<Env> = async (context, next) => {
    const url = baseUrlOf(context.req.header('x-live-update') ?? '');
    const isKnown = this.last?.url === url && performance.now() - (this.last?.at ?? 0) < HOUR_MS;
    if (url !== undefined && !isKnown && context.get('user').mayAct) {
      this.last = { url, at: performance.now() };
      this.record(url);
    }
    await next();
  };

  private record(visited?: string): void {
    const { brokerIfAny: broker, withRedis } = this.dashboard;
    if (!broker) return;
    withRedis((redis) => recordDashboardUrl(redis, broker.vhost, this.server, visited)).catch(
      () => undefined,
    );
  }
}
