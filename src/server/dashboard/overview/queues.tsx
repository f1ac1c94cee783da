import type { Child, FC } from 'hono/jsx';

import { counted, figure } from '../../../base/core/format';
import { describeBottleneck } from '../../../operations/monitoring/bottlenecks';
import { QUEUE_COLUMNS, type TaskCounts } from '../../../operations/monitoring/queueCounts';
import type { QueueSnapshot } from '../../../operations/monitoring/snapshot';
import { type QueueCondition, queueStatus } from '../../../operations/monitoring/statusLabels';
import { Callout, Card, Empty } from '../ui/cards';
import { Sparkline } from '../ui/charts';
import { PauseButton } from '../ui/controls';
import { link } from '../ui/links';
import { WorkflowLink } from '../ui/n8nLinks';
import { type Look, State, STATES } from '../ui/state';
import { actionsColumn, type Column, Table } from '../ui/table';
import type { Status } from '../watcher';

const LOOKS: Record<QueueCondition, Omit<Look, 'label'>> = {
  Paused: { tone: 'paused', icon: 'paused' },
  Deleted: STATES.canceled,
  Unknown: STATES.unknown,
  'No trigger': STATES.queued,
  Throttled: { tone: 'warn', icon: 'gauge' },
  Healthy: STATES.done,
};

export function healthOf(queue: QueueSnapshot, { problems }: Status): Look {
  const { label, problem } = queueStatus(queue, problems);
  if (problem)
    return { label, tone: problem.severity === 'warning' ? 'warn' : 'bad', icon: 'alert' };
  return { ...LOOKS[label], label };
}

export const pauseButtonOf = ({ queue, paused }: QueueSnapshot): Child => (
  <PauseButton fields={{ queue }} name={queue} isPaused={paused !== undefined} />
);

const Count: FC<{ value: number | undefined; href: string; tone?: string | false }> = ({
  value,
  href,
  tone,
}) => (
  <a class={`figure ${!value ? 'muted' : tone ? `ink ${tone}` : ''}`} href={href}>
    {figure(value)}
  </a>
);

/** Lists all workflows that consume a queue. If there are several, each receives only some of the tasks. */
const Workflows: FC<QueueSnapshot> = ({ workflows = [], consumers = 0 }) => (
  <span class="muted">
    {workflows.length === 0 && '–'}
    {workflows.map(({ id, name }, at) => (
      <>
        {at > 0 && ', '}
        <WorkflowLink workflowId={id}>{name}</WorkflowLink>
      </>
    ))}
    {consumers > 1 && <small>{counted(consumers, 'consumer')}</small>}
  </span>
);

/**
 * The queue table. It is sorted by name, so that a live update never moves another queue's Pause button under the
 * pointer.
 */
export const Queues: FC<{ status: Status }> = ({ status }) => {
  const { snapshot, taskCounts, lastHour, deadLetters } = status;
  if (snapshot.queues.length === 0) {
    return (
      <div class="card">
        <Empty icon="inbox" title="No queues yet">
          A queue appears when the Agent Swarm Trigger of a published workflow has started. If one
          is running, compare the key prefix in its credential with <code>--prefix</code>.
        </Empty>
      </div>
    );
  }
  const countColumn = (state: keyof TaskCounts): Column<QueueSnapshot> => ({
    title: QUEUE_COLUMNS[state],
    kind: 'number',
    cell: ({ queueId, queue }) => (
      <Count
        value={taskCounts.get(queueId)?.[state]}
        href={link('tasks', { state, queue })}
        tone={state === 'retrying' && state}
      />
    ),
  });
  const queues = snapshot.queues.toSorted((one, other) => one.queue.localeCompare(other.queue));
  const limits = queues.flatMap((queue) => describeBottleneck(queue) ?? []);
  return (
    <Card title="Queues" id="queues">
      <Table
        rows={queues}
        keyOf={({ queueId }) => queueId}
        columns={[
          {
            title: 'Queue',
            kind: 'name',
            cell: ({ queue }) => <a href={link('tasks', { queue })}>{queue}</a>,
          },
          { title: 'Workflow', kind: 'long', cell: (queue) => <Workflows {...queue} /> },
          { title: 'Status', cell: (queue) => <State {...healthOf(queue, status)} pill /> },
          ...(['queued', 'running', 'retrying', 'waiting'] as const).map(countColumn),
          {
            title: QUEUE_COLUMNS.deadLetters,
            kind: 'number',
            cell: ({ queueId, queue, deadLetters: count }) => {
              const { stopped = 0, repaired = 0 } = deadLetters.get(queueId) ?? {};
              return (
                <>
                  <Count
                    value={count}
                    href={link('dead-letters', { queue })}
                    tone={count !== stopped + repaired && 'dead'}
                  />
                  {stopped > 0 && <small> {figure(stopped)} stopped</small>}
                  {repaired > 0 && <small> {figure(repaired)} resolved or handled</small>}
                </>
              );
            },
          },
          {
            title: QUEUE_COLUMNS.doneLastHour,
            kind: 'number',
            cell: (row) => (
              <Count
                value={row.doneLastHour}
                href={link('tasks', { state: 'done', queue: row.queue })}
              />
            ),
          },
          {
            title: 'Trend',
            kind: 'control',
            isOptional: true,
            cell: ({ queueId }) => <Sparkline values={lastHour.get(queueId)?.done ?? []} />,
          },
          actionsColumn(pauseButtonOf),
        ]}
      />
      {limits.map(({ text, detail, hint }) => (
        <Callout tone="queued" icon="gauge" title={text} detail={detail} next={hint} />
      ))}
    </Card>
  );
};
