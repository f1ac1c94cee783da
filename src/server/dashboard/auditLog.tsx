import { type Act, type AuditEntry, readAuditLog } from '../../operations/actions/auditLog';
import { swarmNames } from '../../operations/swarmTree/lookup';
import type { App, Dashboard } from './dashboard';
import { offsetOf } from './forms';
import { Empty } from './ui/cards';
import { link } from './ui/links';
import { PAGE_SIZE, Pager } from './ui/pager';
import { type Column, Table } from './ui/table';
import { Time } from './ui/time';

/** @param swarms the name of each group's swarm, unless it has expired */
const columnsFor = (swarms: ReadonlyMap<string, string>): Column<AuditEntry>[] => [
  { title: 'Time', kind: 'whole', cell: ({ at }) => <Time at={at} /> },
  { title: 'User', cell: ({ act }) => act.by ?? 'unknown' },
  { title: 'Action', kind: 'whole', cell: ({ act }) => <b>{act.act}</b> },
  { title: 'Queue', cell: ({ act }) => (act.queue ? <span class="tag">{act.queue}</span> : '–') },
  {
    title: 'Details',
    kind: 'long',
    cell({ act }) {
      const id = groupOf(act);
      const name = swarms.get(id);
      if (name === undefined) return <span class="muted">{detailsOf(act) || '–'}</span>;
      return (
        <>
          <a class="link" href={link('swarm', { id })}>
            {name}
          </a>{' '}
          <span class="muted">{detailsOf({ ...act, group: null })}</span>
        </>
      );
    },
  },
];

const groupOf = ({ group }: Act): string => (typeof group === 'string' ? group : '');

export function auditLogRoutes(app: App, dashboard: Dashboard): void {
  app.get('/log', async (context) => {
    const offset = offsetOf(context.req.query());
    const end = offset + PAGE_SIZE;
    const entries = await dashboard.withRedis((redis) => readAuditLog(redis, end + 1));
    const rows = entries.slice(offset, end);
    const groups = rows.map(({ act }) => groupOf(act)).filter(Boolean);
    const { mayReadInput } = dashboard.viewOf(context);
    const swarms = await dashboard.withRedis((redis) => swarmNames(redis, groups, mayReadInput));
    return await dashboard.render(context, {
      title: 'Audit log',
      section: 'log',
      summary: 'The last 1,000 actions from the dashboard, the CLI and workflows.',
      content: (
        <div class="card">
          {rows.length > 0 ? (
            <Table
              rows={rows}
              columns={columnsFor(swarms).filter(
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
  return parts.join(', ');
}
