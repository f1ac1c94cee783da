import type { Child, FC } from 'hono/jsx';

import { counted, figure, sum } from '../../../base/core/format';
import { readQueueMinutes, readRateLimitMinutes } from '../../../operations/monitoring/minutes';
import type { QueueSnapshot } from '../../../operations/monitoring/snapshot';
import type { TaskCounts } from '../../../operations/monitoring/queueCounts';
import { listSwarms } from '../../../operations/swarmTree/lookup';
import type { RedisClient } from '../../../base/redis/client';
import { PriceListWarning } from '../costs/priceListWarning';
import type { App, Dashboard } from '../dashboard';
import { rateLimitToChart, TokenChart } from '../rateLimits';
import { SwarmTable } from '../swarms/list';
import { withScope } from '../swarms/scope';
import { deadLetterTotal, totalOf } from '../taskCounts';
import { Card, Stat, Stats } from '../ui/cards';
import { Icon } from '../ui/icons';
import { link } from '../ui/links';
import { STATES } from '../ui/state';
import type { Status } from '../watcher';
import { HourPicker, hoursOf, refreshFor, ThroughputChart } from './charts';
import { Verdict } from '../problemList';
import { Queues } from './queues';
import { CostToday } from './usage';

export function overviewRoutes(app: App, dashboard: Dashboard): void {
  app.get('/', async (context) => {
    const hours = hoursOf(context.req.query());
    const status = await dashboard.watcher.status();
    const { mayReadInput } = dashboard.viewOf(context);
    const { at, sources } = status.snapshot;
    const figures = sources.redis.ok && (
      <>
        <Totals status={status} />
        {status.runningSwarms ? await readRunningSwarms(dashboard, mayReadInput) : undefined}
        {await dashboard.withRedis((redis) => readCharts(redis, status, hours))}
        <Queues status={status} />
        <PriceListWarning snapshot={status.snapshot} />
      </>
    );
    return await dashboard.render(context, {
      title: 'Overview',
      section: 'overview',
      actions: <HourPicker hours={hours} />,
      content: (
        <>
          <Verdict status={status} />
          {figures}
        </>
      ),
      refreshMs: refreshFor(hours),
      readAt: at,
    });
  });
}

const MAX_SWARMS = 5;

async function readRunningSwarms(dashboard: Dashboard, withInput: boolean): Promise<Child> {
  const { swarms, running } = await withScope(dashboard, (scope) =>
    listSwarms(scope, 0, MAX_SWARMS),
  );
  const shown = swarms.filter(({ state }) => state === 'running');
  const all = running > shown.length && (
    <a class="link end" href="swarms">{`All ${figure(running)}`}</a>
  );
  return (
    shown.length > 0 && (
      <Card title="Running swarms" aside={all}>
        <SwarmTable swarms={shown} withInput={withInput} />
      </Card>
    )
  );
}

async function readCharts(
  redis: RedisClient,
  { snapshot, lastHour }: Status,
  hours: number,
): Promise<Child> {
  const queues =
    hours === 1
      ? [...lastHour.values()]
      : await Promise.all(
          snapshot.queues.map(({ queueId }) => readQueueMinutes(redis, queueId, hours * 60)),
        );
  const throughput = <ThroughputChart queues={queues} hours={hours} />;
  const busiest = rateLimitToChart(snapshot.rateLimits);
  if (!busiest) return queues.length > 0 && throughput;
  const minutes = await readRateLimitMinutes(redis, busiest.name, hours * 60);
  return (
    <div class="split">
      {throughput}
      <TokenChart rateLimit={busiest} minutes={minutes}>
        <small class="end">
          <a class="link" href="rate-limits">
            All rate limits
          </a>
        </small>
      </TokenChart>
    </div>
  );
}

const Totals: FC<{ status: Status }> = ({ status: { snapshot, taskCounts } }) => {
  const { queues } = snapshot;
  const countOf =
    (state: keyof TaskCounts) =>
    ({ queueId }: QueueSnapshot) =>
      taskCounts.get(queueId)?.[state];
  const spread = (of: (queue: QueueSnapshot) => number | undefined) =>
    queues.some(of) && `in ${counted(queues.filter(of).length, 'queue')}`;
  const label = (state: keyof typeof STATES, text = STATES[state].label) => (
    <>
      <Icon name={STATES[state].icon} tone={STATES[state].tone} />
      {text}
    </>
  );
  const stat = (state: keyof TaskCounts, detail?: Child) => (
    <Stat
      label={label(state)}
      value={figure(totalOf(queues, countOf(state)))}
      detail={detail || spread(countOf(state))}
      href={link('tasks', { state })}
    />
  );
  const paused = totalOf(
    queues.filter((queue) => queue.paused),
    countOf('queued'),
  );
  return (
    <Stats>
      {stat('queued', paused && `${figure(paused)} paused`)}
      {stat('running')}
      {stat('retrying')}
      {stat('waiting')}
      <Stat
        label={label('done')}
        value={figure(sum(snapshot.queues.map(({ doneLastHour = 0 }) => doneLastHour)))}
        detail="in the last hour"
        href="tasks?state=done"
      />
      <Stat
        label={label('dead_lettered', 'Dead letters')}
        value={figure(deadLetterTotal(queues))}
        detail={spread((queue) => queue.deadLetters)}
        href="dead-letters"
      />
      <CostToday snapshot={snapshot} />
    </Stats>
  );
};
