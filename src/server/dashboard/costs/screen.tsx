import type { Child } from 'hono/jsx';

import { formatCost, formatDollars, formatUsage } from '../../../costs/format';
import { readDay } from '../../../costs/dateRange';
import { DAYS_KEPT, maintainHistory, MONTHS_KEPT } from '../../../costs/history';
import { addDays, addMonths, dayIn, monthOf } from '../../../costs/periods';
import { readCostRange } from '../../../costs/rangeReport';
import { type Breakdown, type BudgetUse, readBudgets, readCosts } from '../../../costs/report';
import { readCurrentBudgets, readTimeZones } from '../../../costs/today';
import type { UsageReport } from '../../../domain/usage';
import { BUDGET_SHARE } from '../../../monitoring/snapshot';
import type { RedisClient } from '../../../redis/client';
import { link } from '../ui/links';
import { PriceListWarning } from './priceListWarning';
import { figure, Live, Table } from '../layout';

/** Rows of each table. */
const MAX_ROWS = 20;

interface CostPage {
  readonly title: string;
  readonly content: Child;
}

/**
 * The page of a day, by default today, or of a month.
 *
 * @param vhost that of this dashboard; tasks of other virtual hosts have no page here
 * @throws ValidationError for an invalid date, and for a month that is out of range
 */
export async function costPage(
  redis: RedisClient,
  { day, month }: { readonly day?: string; readonly month?: string },
  vhost: string,
): Promise<CostPage> {
  const timeZones = await readTimeZones(redis);
  if (month) return await monthPage(redis, month, timeZones);
  return await dayPage(redis, day ? readDay(day) : dayIn(timeZones[0]), timeZones, vhost);
}

type TimeZones = Awaited<ReturnType<typeof readTimeZones>>;

async function dayPage(
  redis: RedisClient,
  day: string,
  timeZones: TimeZones,
  vhost: string,
): Promise<CostPage> {
  await maintainHistory(redis);
  const today = dayIn(timeZones[0]);
  const report = await readCosts(redis, day, MAX_ROWS + 1);
  const budgets = day === today ? await readCurrentBudgets(redis, 0, MAX_ROWS + 1) : report.budgets;
  const hasNext = timeZones.some((timeZone) => day < dayIn(timeZone));
  const isOld = day < addDays(today, -DAYS_KEPT);
  const none = isOld
    ? `No LLM request was metered on this day, or its costs are no longer kept: after ${DAYS_KEPT} days they only count in their month.`
    : 'No LLM request was metered on this day.';
  const content = (
    <Live id="costs">
      <nav aria-label="Periods">
        {day > addDays(today, -DAYS_KEPT) && (
          <a href={`costs?day=${addDays(day, -1)}`}>Previous day</a>
        )}
        {hasNext && <a href={`costs?day=${addDays(day, 1)}`}>Next day</a>}
        <a href={`costs?month=${monthOf(day)}`}>Whole month</a>
      </nav>
      <Total total={report.total} none={none} until={day} timeZones={timeZones} />
      <Budgets title={day === today ? 'Current budgets' : 'Daily budgets'} budgets={budgets} />
      <Breakdowns {...report} />
      <Spending
        title="Task"
        rows={report.tasks.slice(0, MAX_ROWS)}
        name={({ queue, key, ...task }) =>
          task.vhost === vhost ? <a href={link('task', { queue, key })}>{key}</a> : key
        }
      />
    </Live>
  );
  return { title: `Costs on ${day} (${timeZones.toSorted().join(', ')})`, content };
}

/** Not refreshed in the browser, because it reads every tenant of every day. */
async function monthPage(
  redis: RedisClient,
  text: string,
  timeZones: TimeZones,
): Promise<CostPage> {
  const [timeZone] = timeZones;
  const report = await readCostRange(
    redis,
    { kind: 'month', text },
    { timeZone, allowsLost: true },
  );
  const [month, thisMonth] = [monthOf(report.from), monthOf(dayIn(timeZone))];
  const budgets = await readBudgets(redis, 0, month, MAX_ROWS + 1);
  const content = (
    <div id="costs">
      <nav aria-label="Periods">
        {month > addMonths(thisMonth, -MONTHS_KEPT) && (
          <a href={`costs?month=${addMonths(month, -1)}`}>Previous month</a>
        )}
        {month < thisMonth && <a href={`costs?month=${addMonths(month, 1)}`}>Next month</a>}
        <a href="costs">Today</a>
      </nav>
      {report.lostUntil && (
        <p class="bad">
          Incomplete: costs up to {report.lostUntil} may be missing, because an earlier version of
          this package kept them for only {DAYS_KEPT} days.
        </p>
      )}
      <Total
        total={report.total}
        none="No LLM requests are recorded for this month."
        until={report.to}
        timeZones={timeZones}
      />
      <Budgets title="Monthly budgets" budgets={budgets} />
      <Breakdowns {...report} />
    </div>
  );
  return { title: `Costs in ${month} (${timeZones.toSorted().join(', ')})`, content };
}

function Total(props: {
  total: UsageReport | undefined;
  none: string;
  until: string;
  timeZones: TimeZones;
}) {
  const { total, none, until, timeZones } = props;
  return (
    <>
      <p>{total ? `All models: ${formatUsage(total)}.` : none}</p>
      <PriceListWarning usage={total} day={until} />
      {timeZones.length > 1 && <p>Each request counts on its date in its workflow's time zone.</p>}
    </>
  );
}

/** @param budgets one more than is shown, if there are more */
function Budgets({ title, budgets }: { title: string; budgets: readonly BudgetUse[] }) {
  if (budgets.length === 0) return null;
  return (
    <Table<BudgetUse>
      caption={budgets.length > MAX_ROWS ? `${title}, the ${MAX_ROWS} fullest` : title}
      rows={budgets.slice(0, MAX_ROWS)}
      columns={[
        {
          title: 'Budget',
          cell: ({ budget, tenant }) => (tenant === undefined ? budget : `${budget}, ${tenant}`),
        },
        {
          title: 'Per',
          cell: ({ isMonthly, timeZone }) =>
            (isMonthly ? 'month' : 'day') + (timeZone ? ` (${timeZone})` : ''),
        },
        { title: 'Used', cell: useOf },
        { title: 'Spent', cell: (one) => formatDollars(one.spent_usd) },
        { title: 'Limit', cell: (one) => formatDollars(one.limit_usd) },
      ]}
    />
  );
}

const Breakdowns = ({ tenants, tenantCount, workflows, queues, models }: Breakdown) => (
  <>
    <Spending title="Tenant" rows={tenants} count={tenantCount} name={({ tenant }) => tenant} />
    <Spending title="Workflow" rows={workflows} name={({ name }) => name} />
    <Spending title="Queue" rows={queues} name={({ queue }) => queue} />
    <Spending
      title="Model"
      rows={models}
      name={({ provider, model }) => `${model} (${provider})`}
    />
  </>
);

function useOf({ share, isUsedUp }: BudgetUse): string {
  const percent = `${Math.floor(share * 100)} %`;
  if (isUsedUp) return `✖ refuses calls, ${percent}`;
  return `${share < BUDGET_SHARE ? '✓' : '!'} ${percent}`;
}

const captionOf = (title: string, count: number) =>
  count > MAX_ROWS ? `${title}, the first ${MAX_ROWS} of ${figure(count)}` : title;

/** The highest cost first. Tenants and tasks have only their cost. */
function Spending<Row extends Partial<UsageReport> & Pick<UsageReport, 'cost_usd'>>(props: {
  title: string;
  rows: readonly Row[];
  count?: number;
  name: (row: Row) => Child;
}) {
  const { title, rows, count = rows.length, name } = props;
  const [first] = rows;
  if (!first) return null;
  const amounts = [
    { title: 'Calls', cell: ({ calls }: Row) => figure(calls) },
    {
      title: 'Tokens',
      cell: ({ input_tokens: input = 0, output_tokens: output = 0 }: Row) => figure(input + output),
    },
  ];
  return (
    <Table<Row>
      caption={captionOf(`By ${title.toLowerCase()}`, count)}
      rows={rows.slice(0, MAX_ROWS)}
      columns={[
        { title, cell: name },
        { title: 'Cost', cell: formatCost },
        ...(first.calls === undefined ? [] : amounts),
      ]}
    />
  );
}
