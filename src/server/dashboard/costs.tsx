import type { Child } from 'hono/jsx';

import { formatCost, formatDollars, formatUsage } from '../../costs/format';
import type { BudgetUse, CostReport } from '../../costs/report';
import type { UsageReport } from '../../domain/usage';
import { DAY_MS } from '../../core/time';
import { BUDGET_SHARE } from '../../monitoring/snapshot';
import { selectionLink } from './deadLetters';
import { figure, Live, Table } from './layout';

/** Rows of each table. */
export const MAX_ROWS = 20;

/** @param vhost that of this page; the tasks of others have no page here */
export const Costs = ({ vhost, ...report }: CostReport & { vhost: string }) => {
  const { day, total, budgets, tenants, tenantCount } = report;
  const before = new Date(Date.parse(day) - DAY_MS).toISOString().slice(0, 10);
  return (
    <Live id="costs">
      <p>
        {total
          ? `All models: ${formatUsage(total)}.`
          : 'No Rate-Limited Chat Model was called on this day.'}{' '}
        <a href={`costs?day=${before}`}>The day before</a>
      </p>
      {budgets.length > 0 && (
        <Table<BudgetUse>
          caption={captionOf('Budgets', budgets.length)}
          rows={budgets.slice(0, MAX_ROWS)}
          columns={[
            {
              title: 'Budget',
              cell: ({ budget, tenant }) =>
                tenant === undefined ? budget : `${budget}, ${tenant}`,
            },
            { title: 'Used', cell: useOf },
            { title: 'Spent', cell: (one) => formatDollars(one.spent_usd) },
            { title: 'Limit', cell: (one) => formatDollars(one.limit_usd) },
          ]}
        />
      )}
      <Spending title="Tenant" rows={tenants} count={tenantCount} name={({ tenant }) => tenant} />
      <Spending title="Workflow" rows={report.workflows} name={({ name }) => name} />
      <Spending title="Queue" rows={report.queues} name={({ queue }) => queue} />
      <Spending
        title="Model"
        rows={report.models}
        name={({ provider, model }) => `${model} (${provider})`}
      />
      <Spending
        title="Task"
        rows={report.tasks}
        name={({ queue, key, ...one }) =>
          one.vhost === vhost ? <a href={selectionLink('task', { queue, key })}>{key}</a> : key
        }
      />
    </Live>
  );
};

function useOf({ share, isUsedUp }: BudgetUse): string {
  const percent = `${Math.floor(share * 100)} %`;
  if (isUsedUp) return `✖ refuses calls, ${percent}`;
  return `${share < BUDGET_SHARE ? '✓' : '!'} ${percent}`;
}

const captionOf = (title: string, count: number) =>
  count > MAX_ROWS ? `${title}, the first ${MAX_ROWS} of ${figure(count)}` : title;

/** The dearest first. Tenants and tasks have only their cost. */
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
