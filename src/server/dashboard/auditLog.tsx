import { type Act, type AuditEntry, readAuditLog } from '../../operations/actions/auditLog';
import type { App, Dashboard } from './dashboard';
import { offsetOf } from './forms';
import { Empty } from './ui/cards';
import { PAGE_SIZE, Pager } from './ui/pager';
import { type Column, Table } from './ui/table';
import { Time } from './ui/time';

const COLUMNS: readonly Column<AuditEntry>[] = [
  { title: 'Time', kind: 'whole', cell: ({ at }) => <Time at={at} /> },
  { title: 'User', cell: ({ act }) => act.by ?? 'unknown' },
  { title: 'Action', kind: 'whole', cell: ({ act }) => <b>{act.act}</b> },
  { title: 'Queue', cell: ({ act }) => (act.queue ? <span class="tag">{act.queue}</span> : '–') },
  {
    title: 'Details',
    kind: 'long',
    cell: ({ act }) => <span class="muted">{detailsOf(act)}</span>,
  },
];

export function auditLogRoutes(app: App, dashboard: Dashboard): void {
  app.get('/log', async (context) => {
    const offset = offsetOf(context.req.query());
    const end = offset + PAGE_SIZE;
    const entries = await dashboard.withRedis((redis) => readAuditLog(redis, end + 1));
    const rows = entries.slice(offset, end);
    return await dashboard.render(context, {
      title: 'Audit log',
      section: 'log',
      summary: 'The last 1,000 actions from the dashboard, the CLI and workflows.',
      content: (
        <div class="card">
          {rows.length > 0 ? (
            <Table
              rows={rows}
              columns={COLUMNS.filter(
                ({ title }) =>
                  title !== 'Queue' || dashboard.hasQueues || rows.some(({ act }) => act.queue),
              )}
            />
          ) : (
            <Empty icon="log" title="No actions recorded" />
          )}
          <Pager offset={offset} shown={rows.length} hasMore={entries.length > end} />
        </div>
      ),
    });
  });
}

function detailsOf({ act: _act, by: _by, queue: _queue, ...details }: Act): string {
  const text = (value: unknown) => (typeof value === 'string' ? value : JSON.stringify(value));
  const parts = Object.entries(details)
    .filter(([, value]) => value !== null && value !== '')
    .map(([name, value]) => `${name.replaceAll('_', ' ')}: ${text(value)}`);
  return parts.join(', ') || '–';
}
