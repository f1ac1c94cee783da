import type { Child, FC } from 'hono/jsx';

import { figure, sentence } from '../../../base/core/format';
import {
  type CommonError,
  commonError,
  countTasks,
  listTasks,
  listTenants,
  type TaskCount,
} from '../../../engine/tasks/lists/listTasks';
import { LISTED_STATES, type ListedState, MAX_LISTED } from '../../../engine/tasks/lists/relist';
import { adviceFor } from '../../../operations/monitoring/advice';
import { swarmNames } from '../../../operations/swarmTree/lookup';
import type { Dashboard } from '../dashboard';
import { type FormFields, offsetOf, oneOf } from '../forms';
import { REFRESH_MS, type Screen } from '../frame';
import { deadLetterTotal, totalOf } from '../taskCounts';
import { idsOf, type ListParams, listParamsOf, findQueues } from '../taskFilter';
import { Callout, Note } from '../ui/cards';
import { ActionButton, FilterBar, Hidden, LinkButton, Select } from '../ui/controls';
import { Icon } from '../ui/icons';
import { link } from '../ui/links';
import { PAGE_SIZE } from '../ui/pager';
import { STATES } from '../ui/state';
import { Time } from '../ui/time';
import type { Status } from '../watcher';
import { QueuedTasks } from './queued';
import { cappedFigure, TaskRows } from './rows';

const TABS = [
  'queued',
  'running',
  'retrying',
  'waiting',
  'done',
  'dead_lettered',
  'canceled',
] as const;

const STEP_FILTERS = [
  ['', 'All'],
  ['failed', 'With failed steps'],
] as const;

/** Live updates are disabled when filtering more tasks than this, because each refresh would scan the whole list. */
const MAX_LIVE_FILTERED = 2000;

/** Returns the first state with a task that matches the filters, which is the tab to open by default. */
export async function findListedState(
  dashboard: Dashboard,
  query: FormFields,
  mayReadInput: boolean,
): Promise<ListedState | undefined> {
  const params = listParamsOf(query);
  const ids = idsOf(await findQueues(dashboard, params));
  for (const state of ['running', 'retrying', 'waiting', 'done', 'canceled'] as const) {
    const { count } = await dashboard.withRedis((redis) =>
      listTasks(redis, ids, { ...params, state, mayReadInput, limit: 1 }),
    );
    if (count > 0) return state;
  }
  return undefined;
}

export async function listScreen(
  dashboard: Dashboard,
  query: FormFields,
  mayReadInput: boolean,
): Promise<Screen> {
  const { watcher, withRedis } = dashboard;
  const state = oneOf('state', query.state, ['queued', ...LISTED_STATES]);
  const params = listParamsOf(query);
  const queues = await findQueues(dashboard, params);
  const counts = await withRedis((redis) => countTasks(redis, idsOf(queues)));
  const screen = (status: Status | undefined, content: Child, isLive = true): Screen => ({
    title: 'Tasks',
    section: 'tasks',
    content: (
      <>
        <Tabs {...{ state, params, counts, status }} />
        {content}
      </>
    ),
    refreshMs: isLive ? REFRESH_MS.fast : undefined,
  });
  if (state === 'queued') {
    const status = await watcher.requireStatus('redis');
    return screen(status, <QueuedTasks status={status} queue={params.queue} />);
  }

  const [ids, offset] = [idsOf(queues), offsetOf(query)];
  const filter = { ...params, mayReadInput };
  const [page, tenants, common, status, all] = await withRedis((redis) =>
    Promise.all([
      listTasks(redis, ids, { ...filter, state, offset, limit: PAGE_SIZE }),
      listTenants(redis, ids),
      state === 'retrying' ? commonError(redis, ids, filter) : undefined,
      watcher.recent(),
      dashboard.queues(),
    ]),
  );
  const swarms = await withRedis((redis) =>
    swarmNames(
      redis,
      page.rows.flatMap(({ group }) => group ?? []),
      mayReadInput,
    ),
  );
  const isFiltered = (params.text ?? params.tenant ?? params.error ?? params.steps) !== undefined;
  const orders =
    state === 'retrying'
      ? { asc: 'Due first', desc: 'Due last' }
      : { desc: 'Newest', asc: 'Oldest' };
  const content = (
    <>
      <FilterBar
        textLabel="Filter by name, ID or error"
        values={params}
        queues={['', ...all.map(({ queue }) => queue)]}
        tenants={tenants}
        clearHref={isFiltered && link('tasks', { state, queue: params.queue })}
      >
        <Hidden fields={{ state, error: params.error }} />
        {state === 'done' && (
          <Select label="Show" name="steps" value={params.steps} options={STEP_FILTERS} />
        )}
        <Select label="Sort" name="order" value={params.order} options={Object.entries(orders)} />
      </FilterBar>
      {common && common.count > 1 && <SharedError common={common} params={params} />}
      <TaskRows {...{ state, params, page, offset, queues, swarms, isFiltered }} />
      <Note>
        {MEANINGS[state]}
        {page.isCapped &&
          ` The list is incomplete: it keeps ${figure(MAX_LISTED)} tasks per queue, and filters examine only listed tasks. Search finds the others by ID.`}{' '}
        Tasks that are{' '}
        <a href={link('tasks', { state: 'queued', queue: params.queue })}>still in RabbitMQ</a>{' '}
        cannot be listed.
      </Note>
    </>
  );
  return screen(status, content, !isFiltered || counts[state].count <= MAX_LIVE_FILTERED);
}

const MEANINGS: Readonly<Record<ListedState, string>> = {
  running:
    'A running task without an execution is waiting for a rate limit, a worker or the end of an outage.',
  retrying: 'When its retry is due, a task returns to the end of its queue.',
  waiting: 'The execution of a waiting task waits at a Wait node or at Run in Parallel.',
  done: 'A finished task is listed for twice its Deduplication Window, 48 hours by default.',
  canceled:
    'A canceled task is listed for ten days by default, or for 48 hours if a trigger dropped it from the queue.',
};

interface TabsProps {
  readonly state: (typeof TABS)[number];
  readonly params: ListParams;
  readonly counts: Readonly<Record<ListedState, TaskCount>>;
  readonly status: Status | undefined;
}

/** The state tabs of the Tasks screen. Only the queue filter affects their counts. */
const Tabs: FC<TabsProps> = ({ state, params: { queue, tenant, text }, counts, status }) => {
  const queues = status?.snapshot.queues.filter(
    (one) => queue === undefined || one.queue === queue,
  );
  const countOf = (tab: TabsProps['state']) => {
    if (tab === 'dead_lettered') return figure(queues && deadLetterTotal(queues));
    if (tab !== 'queued') return cappedFigure(counts[tab]);
    return figure(
      queues && totalOf(queues, ({ queueId }) => status?.taskCounts.get(queueId)?.queued),
    );
  };
  return (
    <nav class="tabs" aria-label="State">
      {TABS.map((tab) => {
        const { label, tone, icon } = STATES[tab];
        const isDead = tab === 'dead_lettered';
        const href = isDead
          ? link('dead-letters', { queue, tenant })
          : link('tasks', { state: tab, queue, tenant, text });
        return (
          <a class={tone} href={href} aria-current={tab === state ? 'true' : undefined}>
            <Icon name={icon} />
            {isDead ? 'Dead letters' : label}
            <span class="count">{countOf(tab)}</span>
          </a>
        );
      })}
    </nav>
  );
};

const SharedError: FC<{ common: CommonError; params: ListParams }> = ({ common, params }) => {
  const { count, total, isCapped, message, node, cause, lastDueAt } = common;
  const only = { ...params, state: 'retrying', error: cause };
  const share =
    count === total && !isCapped ? 'All' : `${figure(count)} of ${isCapped ? 'the next' : 'these'}`;
  return (
    <section id="shared-error" class="card" aria-label="Most common error">
      <Callout
        tone="bad"
        title={`${share} ${figure(total)} tasks have the same error${node ? ` in ${node}` : ''}:`}
        detail={sentence(message)}
        next={
          <>
            {adviceFor(message)}{' '}
            {!isCapped && (
              <>
                Otherwise the last one runs at <Time at={lastDueAt} />.
              </>
            )}
          </>
        }
      >
        {count < total && <LinkButton href={link('tasks', only)}>Show only these</LinkButton>}
        <ActionButton action="retry" fields={{ ...only, all: 'on' }} icon="retrying">
          Retry {isCapped ? 'these' : figure(count)} now
        </ActionButton>
      </Callout>
    </section>
  );
};
