import type { FC } from 'hono/jsx';

import { duration, figure } from '../../../base/core/format';
import { shorten } from '../../../base/core/text';
import { currentTime } from '../../../base/core/time';
import { nameOfStep } from '../../../base/domain/failedSteps';
import { shortId } from '../../../base/domain/taskTitle';
import type { RegisteredQueue } from '../../../engine/queues/queues';
import type { TaskCount, TaskPage } from '../../../engine/tasks/lists/listTasks';
import type { ListedState } from '../../../engine/tasks/lists/relist';
import type { TaskRow } from '../../../engine/tasks/lists/taskRow';
import { formatCost } from '../../../llm/costReports/format';
import { checkboxValue, type ListParams } from '../taskFilter';
import { Empty } from '../ui/cards';
import { ActionButton, Hidden } from '../ui/controls';
import { Icon } from '../ui/icons';
import { link } from '../ui/links';
import { ExecutionLink } from '../ui/n8nLinks';
import { PAGE_SIZE, Pager } from '../ui/pager';
import { selectColumn, SelectionBar } from '../ui/selection';
import { State, STATES } from '../ui/state';
import { actionsColumn, type Column, Table } from '../ui/table';
import { fromNow, Time } from '../ui/time';
import { useView } from '../ui/view';

interface Row extends TaskRow {
  readonly queue: string;
  readonly maxAttempts: number | undefined;
  readonly swarmName: string | undefined;
}

export const cappedFigure = ({ count, isCapped }: TaskCount): string =>
  figure(count) + (isCapped ? '+' : '');

const MAX_ERROR = 120;
const MAX_PIPS = 8;

const Name: FC<Row> = ({ queue, key, taskId = key, name, group, swarmName }) => (
  <>
    <a href={link('task', { queue, key, type: 'delivery' })}>{name}</a>
    <small>
      {swarmName ? (
        <>
          in swarm{' '}
          <a class="link" href={link('swarm', { id: group })}>
            {swarmName}
          </a>
        </>
      ) : (
        shortId(taskId) !== name && shortId(taskId)
      )}
    </small>
  </>
);

const Attempts: FC<Row> = ({ attemptsUsed, failedAttempts, maxAttempts = 0, state }) => {
  const toneAt = (at: number) =>
    at >= attemptsUsed
      ? 'spare'
      : `bar ${at < failedAttempts ? 'retrying' : STATES[state ?? 'unknown'].tone}`;
  if (maxAttempts === 0 || attemptsUsed > maxAttempts) return <>{attemptsUsed}</>;
  return (
    <span class="row whole">
      {maxAttempts <= MAX_PIPS && (
        <svg width={9 * maxAttempts - 2} height="6" aria-hidden="true" class="optional">
          {Array.from({ length: maxAttempts }, (_, at) => (
            <rect class={toneAt(at)} x={9 * at} width="7" height="6" rx="2" />
          ))}
        </svg>
      )}
      {attemptsUsed} of {maxAttempts}
    </span>
  );
};

const timeColumn = (title: string, field: 'startedAt' | 'endedAt' | 'dueAt'): Column<Row> => ({
  title,
  kind: 'whole',
  cell: ({ [field]: at }) =>
    at === undefined ? (
      '–'
    ) : (
      <>
        {fromNow(at)}
        <small>
          <Time at={at} />
        </small>
      </>
    ),
});

const attempts: Column<Row> = { title: 'Attempts used', cell: (row) => <Attempts {...row} /> };
const execution: Column<Row> = {
  title: 'Execution',
  kind: 'number',
  cell: (row) => <ExecutionLink id={row.execution} workflowId={row.workflowId} />,
};
const lastError: Column<Row> = {
  title: 'Last error',
  kind: 'long',
  cell: ({ lastError: error }) =>
    error ? (
      <>
        {shorten(error.message, MAX_ERROR)}
        <small>{error.node}</small>
      </>
    ) : (
      '–'
    ),
};
const failedSteps: Column<Row> = {
  title: 'Failed steps',
  kind: 'long',
  cell: ({ failedSteps: [first, ...others] = [] }) =>
    first ? (
      <>
        <State
          tone="warn"
          icon="alert"
          label={`${nameOfStep(first)}${others.length > 0 ? ` and ${others.length} more` : ''}`}
        />
        <small>{shorten(first.message, MAX_ERROR)}</small>
      </>
    ) : (
      '–'
    ),
};
const totalTime: Column<Row> = {
  title: 'Duration',
  kind: 'number',
  cell: ({ firstSeenAt, endedAt = currentTime() }) =>
    duration(firstSeenAt && endedAt - firstSeenAt),
};

const COLUMNS: Readonly<Record<ListedState, readonly Column<Row>[]>> = {
  running: [attempts, timeColumn('Started', 'startedAt'), execution],
  retrying: [lastError, attempts, timeColumn('Next attempt', 'dueAt')],
  waiting: [timeColumn('Started', 'startedAt'), timeColumn('Times out', 'dueAt'), execution],
  done: [attempts, timeColumn('Finished', 'endedAt'), totalTime, execution],
  canceled: [lastError, timeColumn('Canceled', 'endedAt'), execution],
};

interface TaskRowsProps {
  readonly state: ListedState;
  readonly params: ListParams;
  readonly page: TaskPage;
  readonly offset: number;
  readonly queues: readonly RegisteredQueue[];
  /** The names of swarms, by group ID. */
  readonly swarms: ReadonlyMap<string, string>;
  readonly isFiltered: boolean;
}

export const TaskRows: FC<TaskRowsProps> = ({
  state,
  params,
  page,
  offset,
  queues,
  swarms,
  isFiltered,
}) => {
  const { mayAct, here } = useView();
  const mayCancel = mayAct && state !== 'done' && state !== 'canceled';
  const mayRetry = mayAct && state === 'retrying';
  const rows = page.rows.map((row): Row => {
    const { queue = '', consumer } = queues.find(({ queueId }) => queueId === row.queueId) ?? {};
    return {
      ...row,
      queue,
      maxAttempts: consumer?.maxAttempts,
      swarmName: swarms.get(row.group ?? ''),
    };
  });
  const pager = (
    <Pager
      offset={offset}
      shown={rows.length}
      total={cappedFigure(page)}
      hasMore={offset + PAGE_SIZE < page.count}
    />
  );
  if (rows.length === 0) {
    const where = offset > 0 ? ' on this page' : isFiltered ? ' match these filters' : '';
    return (
      <div class="card">
        <Empty icon={STATES[state].icon} title={`No ${state} tasks${where}`} />
        {pager}
      </div>
    );
  }
  const narrowed = (more: ListParams) => link('tasks', { state, ...params, ...more });
  return (
    <div class="card" id="tasks">
      {mayCancel && (
        <SelectionBar
          method="post"
          action="confirm-cancel"
          all={`Select all ${cappedFigure(page)}`}
        >
          <Hidden fields={{ state, ...params, back: here }} />
          <button class="button danger">
            <Icon name="canceled" />
            Cancel selected…
          </button>
          {mayRetry && (
            <button class="button primary" formaction="retry">
              <Icon name="retrying" />
              Retry selected now
            </button>
          )}
        </SelectionBar>
      )}
      <Table
        rows={rows}
        keyOf={({ queue, key }) => checkboxValue(queue, key)}
        columns={[
          mayCancel &&
            selectColumn<Row>('task', ({ queue, key, name }) => ({
              value: checkboxValue(queue, key),
              label: name,
            })),
          { title: 'Task', kind: 'name', cell: (row) => <Name {...row} /> },
          {
            title: 'Queue',
            cell: ({ queue }) => (
              <a class="tag" href={narrowed({ queue })}>
                {queue}
              </a>
            ),
          },
          rows.some(({ tenant }) => tenant) && {
            title: 'Tenant',
            cell: ({ tenant }) =>
              tenant ? (
                <a class="clip" href={narrowed({ tenant })}>
                  {tenant}
                </a>
              ) : (
                '–'
              ),
          },
          state === 'done' && rows.some((row) => row.failedSteps) && failedSteps,
          ...COLUMNS[state],
          { title: 'Cost', kind: 'number', cell: ({ usage }) => (usage ? formatCost(usage) : '–') },
          mayRetry &&
            actionsColumn<Row>(({ queue, key }) => (
              <ActionButton action="retry" fields={{ queue, key }} look="small">
                Retry now
              </ActionButton>
            )),
        ]}
      />
      {pager}
    </div>
  );
};
