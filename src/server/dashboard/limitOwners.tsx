import type { FC } from 'hono/jsx';

import { RejectedError } from '../../base/core/errors';
import { describeLimits } from '../../llm/rateLimiter/describeLimits';
import type { LimitsOwner, OwnedLimits } from '../../llm/rateLimiter/limitOwners';
import { RateLimits } from '../../llm/rateLimiter/rateLimits';
import { removeLimits } from '../../operations/actions/rateLimits';
import { modelOf, type RateLimitSnapshot } from '../../operations/monitoring/snapshot';
import type { App, Dashboard } from './dashboard';
import { readForm, RELOAD } from './forms';
import { Card } from './ui/cards';
import { Hidden, LinkButton } from './ui/controls';
import { link } from './ui/links';
import { WorkflowLink } from './ui/n8nLinks';
import { actionsColumn, type Column, Table } from './ui/table';
import { fromNow } from './ui/time';

/* Shows who set the limits of each rate limit, and removes them. */

interface Row extends OwnedLimits, Pick<RateLimitSnapshot, 'name' | 'title'> {
  /** False if limits that were set later apply instead. */
  readonly applies: boolean;
}

/** Returns the limits that were set on these rate limits. Those that apply come first within each rate limit. */
export async function readOwners(
  dashboard: Dashboard,
  rateLimits: readonly Pick<Row, 'name' | 'title'>[],
): Promise<Row[]> {
  const rows = await dashboard.withRedis((redis) =>
    Promise.all(
      rateLimits.map(async ({ name, title }) => {
        const newestFirst = (await new RateLimits(redis).owners(name)).toReversed();
        return newestFirst.map((entry, at) => ({ ...entry, name, title, applies: at === 0 }));
      }),
    ),
  );
  return rows.flat().sort((one, other) => one.title.localeCompare(other.title));
}

const FIELDS: Readonly<Record<LimitsOwner['via'], string>> = {
  model: 'Limits',
  create_or_update: 'Create or Update',
  initial_limits: 'Initial Limits',
};

const Owner: FC<Row> = ({ owner }) =>
  owner ? (
    <div>
      <WorkflowLink workflowId={owner.workflow.id}>{owner.workflow.name}</WorkflowLink>
      <br />
      <small>
        {[owner.node, FIELDS[owner.via], owner.model?.isTest && 'test run']
          .filter(Boolean)
          .join(' · ')}
      </small>
    </div>
  ) : (
    <span class="muted">Not recorded</span>
  );

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Limits',
    cell: ({ limits, applies }) =>
      applies ? (
        describeLimits(limits)
      ) : (
        <span class="muted">Overridden: {describeLimits(limits)}</span>
      ),
  },
  { title: 'Set by', cell: (row) => <Owner {...row} /> },
  { title: 'Last run', kind: 'whole', cell: ({ at }) => (at ? fromNow(at) : '–') },
  {
    title: 'Ends',
    cell: ({ endsAt }) => (endsAt ? `${fromNow(endsAt)}, unless it runs` : 'when removed'),
  },
];

export const LimitsCard: FC<{ owned: readonly Row[] }> = ({ owned }) => {
  if (owned.length === 0) return null;
  return (
    <Card title="Your limits" id="limits">
      <Table
        rows={owned}
        keyOf={({ name, owner, applies }) => `limits ${name} ${applies || owner?.model?.id}`}
        columns={[
          { title: 'Rate limit', kind: 'name', cell: ({ title }) => title },
          ...COLUMNS,
          actionsColumn<Row>(
            ({ name, title, applies }) =>
              applies && (
                <LinkButton look="small quiet" href={link('remove-limits', { rate_limit: name })}>
                  Remove limits…<span class="hidden"> {title}</span>
                </LinkButton>
              ),
          ),
        ]}
      />
    </Card>
  );
};

/** Registers `GET /remove-limits`, which asks for confirmation, and `POST /remove-limits`. Both take `rate_limit`. */
export function removeLimitsRoutes(app: App, dashboard: Dashboard): void {
  const readLimitRows = async (name: string) => {
    const rows = await readOwners(dashboard, [{ name, title: name }]);
    if (rows.length > 0) return rows;
    throw new RejectedError('not_found', `Rate limit "${name}" has no limits to remove.`, RELOAD);
  };

  app.get('/remove-limits', dashboard.onlyIfAllowed, async (context) => {
    const { rate_limit: name = '' } = context.req.query();
    const rows = await readLimitRows(name);
    const content = (
      <>
        <div class="card">
          <Table rows={rows} columns={COLUMNS} />
        </div>
        <form class="card body narrow" method="post" action="remove-limits">
          <Hidden fields={{ rate_limit: name }} />
          <p>
            All these limits are removed, for every workflow that uses <b>{name}</b>. Its usage, a
            pause, a block and the limits that the provider reports are kept.
          </p>
          <p>
            A node that still has Limits or Model Limits sets them again with its next request. So
            does Rate Limit: Create or Update when it runs again.
          </p>
          <div class="row">
            <button class="button danger">Remove limits</button>
            <LinkButton look="quiet" href="rate-limits">
              Back
            </LinkButton>
          </div>
        </form>
      </>
    );
    const title = `Remove the limits of ${modelOf(name)}?`;
    return await dashboard.render(context, { title, section: 'rateLimits', content });
  });

  app.post('/remove-limits', dashboard.onlyIfAllowed, async (context) => {
    const { rate_limit: name = '' } = await readForm(context);
    await readLimitRows(name);
    await removeLimits(dashboard.operatorOf(context), name);
    return dashboard.redirect(context, link('rate-limits', { name }), {
      text: `You removed the limits of "${modelOf(name)}".`,
    });
  });
}
