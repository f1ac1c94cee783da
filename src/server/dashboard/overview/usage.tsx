import type { Child, FC } from 'hono/jsx';

import { compact, counted, figure, sum } from '../../../base/core/format';
import { readRateLimitMinutes } from '../../../operations/monitoring/minutes';
import { hasUsage, type Snapshot } from '../../../operations/monitoring/snapshot';
import { BudgetCard, TOP_BUDGETS } from '../costs/budgets';
import { PriceListWarning } from '../costs/priceListWarning';
import type { App, Dashboard } from '../dashboard';
import { Verdict } from '../problemList';
import { RateLimitTable, rateLimitToChart, RequestChart } from '../rateLimits';
import { Empty, Stat, Stats } from '../ui/cards';
import { Cost } from '../ui/cost';
import { HourPicker, hoursOf, refreshFor } from './charts';

/** Registers the overview of a dashboard without RabbitMQ: problems, today's cost, budgets and rate limits. */
export function usageOverviewRoutes(app: App, dashboard: Dashboard): void {
  app.get('/', async (context) => {
    const query = context.req.query();
    const hours = hoursOf(query);
    const status = await dashboard.watcher.status();
    const { snapshot, problems } = status;
    const isUsed = hasUsage(snapshot);
    const figures = isUsed ? (
      await readFigures(dashboard, snapshot, hours, query.name)
    ) : (
      <Unused prefix={dashboard.redis.prefix} />
    );
    return await dashboard.render(context, {
      title: 'Overview',
      section: 'overview',
      actions: isUsed && <HourPicker hours={hours} />,
      content: (
        <>
          {/* An empty Redis may be the wrong one, so do not call it healthy. */}
          {(isUsed || problems.length > 0) && <Verdict status={status} />}
          {snapshot.sources.redis.ok && figures}
        </>
      ),
      refreshMs: refreshFor(hours),
      readAt: snapshot.at,
    });
  });
}

async function readFigures(
  dashboard: Dashboard,
  snapshot: Snapshot,
  hours: number,
  selected: string | undefined,
): Promise<Child> {
  const { rateLimits, listedBudgets = [], today } = snapshot;
  const charted = rateLimitToChart(rateLimits, selected);
  const minutes =
    charted &&
    (await dashboard.withRedis((redis) => readRateLimitMinutes(redis, charted.name, hours * 60)));
  const total = (field: 'calls' | 'waiting') =>
    figure(sum(rateLimits.map(({ state }) => state?.[field] ?? 0)));
  return (
    <>
      <Stats>
        <CostToday snapshot={snapshot} />
        <Stat
          label="Tokens today"
          value={compact(today ? today.input_tokens + today.output_tokens : 0)}
          href="costs?day=today"
        />
        <Stat label="Requests in flight" value={total('calls')} href="rate-limits" />
        <Stat label="Requests waiting" value={total('waiting')} href="rate-limits" />
      </Stats>
      <div class="split">
        <BudgetCard title="Current budgets" budgets={listedBudgets.slice(0, TOP_BUDGETS)} />
        {minutes && <RequestChart rateLimit={charted} minutes={minutes} />}
      </div>
      {charted && <RateLimitTable rateLimits={rateLimits} />}
      <PriceListWarning snapshot={snapshot} />
    </>
  );
}

export const CostToday: FC<{ snapshot: Snapshot }> = ({ snapshot: { today, timeZone } }) => (
  <Stat
    label="LLM cost today"
    value={today ? <Cost usage={today} /> : '$0'}
    detail={`${counted(today?.calls ?? 0, 'request')} · ${timeZone}`}
    href="costs?day=today"
  />
);

const Unused: FC<{ prefix: string }> = ({ prefix }) => (
  <div class="card">
    <Empty icon="costs" title="No LLM request has been metered yet">
      Run a workflow with Rate-Limited Chat Model. If you already have, check that its credential
      uses this Redis and the key prefix "{prefix}".
    </Empty>
  </div>
);
