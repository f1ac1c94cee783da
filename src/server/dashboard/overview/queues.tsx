import type { FC } from 'hono/jsx';

import type { QueueSnapshot } from '../../../monitoring/snapshot';
import { isSevere, type Problem } from '../problems';
import type { TaskCounts } from '../taskCounts';
import { Card, Empty } from '../ui/cards';
import { Sparkline } from '../ui/charts';
import { PauseButton } from '../ui/controls';
import { counted, figure, sum } from '../ui/format';
import { link } from '../ui/links';
import { WorkflowLink } from '../ui/n8nLinks';
import { type Look, State, STATES } from '../ui/state';
import { type Column, Table } from '../ui/table';
import { useView } from '../ui/view';
import type { Status } from '../watcher';

const LABELS: Partial<Record<Problem['alert'], string>> = {
  no_consumers: 'No trigger',
  outage: 'Outage',
  failing: 'Failing',
  stalled: 'Stalled',
  dead_letters: 'Dead letters',
  too_many_tasks: 'Backlog',
  tasks_too_old: 'Backlog',
};

export function healthOf(
  { queue, paused, consumers, exists, isRateLimited }: QueueSnapshot,
  { problems }: Status,
): Look {
  if (paused) return { label: 'Paused', tone: 'paused', icon: 'paused' };
  const problem = problems.find(({ of, name }) => of === 'queue' && name === queue);
  if (problem)
    return {
      label: LABELS[problem.alert] ?? 'Problem',
      tone: isSevere(problem) ? 'bad' : 'warn',
      icon: 'alert',
    };
  if (exists === false) return { ...STATES.canceled, label: 'Deleted' };
  if (consumers === undefined) return STATES.unknown;
  if (consumers === 0) return { ...STATES.queued, label: 'No trigger' };
  return isRateLimited
    ? { label: 'Throttled', tone: 'warn', icon: 'gauge' }
    : { ...STATES.done, label: 'Healthy' };
}

const Count: FC<{ value: number | undefined; href: string; tone?: string | false }> = ({
  value,
  href,
  tone,
}) => (
  <a class={`figure ${!value ? 'muted' : tone ? `ink ${tone}` : ''}`} href={href}>
    {figure(value)}
  </a>
);

/** With several workflows, each gets only some of the tasks. */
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

/** Sorted by name, so that a live update never moves another queue's Pause button under the pointer. */
export const Queues: FC<{ status: Status }> = ({ status }) => {
  const { snapshot, taskCounts, lastHour, deadLetters } = status;
  if (snapshot.queues.length === 0) {
    return (
      <div class="card">
        <Empty icon="inbox" title="No queues yet">
          Publish a workflow with an Agent Swarm Trigger. If you have, compare the Key Prefix of its
          Redis credential with <code>--prefix</code>.
        </Empty>
      </div>
    );
  }
  const countColumn = (state: keyof TaskCounts): Column<QueueSnapshot> => ({
    title: STATES[state].label,
    kind: 'number',
    cell: ({ queueId, queue }) => (
      <Count
        value={taskCounts.get(queueId)?.[state]}
        href={link('tasks', { state, queue })}
        tone={state === 'retrying' && state}
      />
    ),
  });
  return (
    <Card title="Queues" id="queues">
      <Table
        rows={snapshot.queues.toSorted((one, other) => one.queue.localeCompare(other.queue))}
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
            title: 'Dead letters',
            kind: 'number',
            cell: ({ queueId, queue, deadLetters: count }) => {
              const stopped = deadLetters.get(queueId)?.stopped ?? 0;
              return (
                <>
                  <Count
                    value={count}
                    href={link('dead-letters', { queue })}
                    tone={count !== stopped && 'dead'}
                  />
                  {stopped > 0 && <small> {figure(stopped)} stopped</small>}
                </>
              );
            },
          },
          {
            title: 'Done (last hour)',
            kind: 'number',
            cell: ({ queueId, queue }) => (
              <Count
                value={sum(lastHour.get(queueId)?.done)}
                href={link('tasks', { state: 'done', queue })}
              />
            ),
          },
          {
            title: 'Trend',
            kind: 'control',
            isOptional: true,
            cell: ({ queueId }) => <Sparkline values={lastHour.get(queueId)?.done ?? []} />,
          },
          useView().mayAct && {
            title: 'Actions',
            kind: 'control',
            cell: ({ queue, paused }) => (
              <PauseButton fields={{ queue }} name={queue} isPaused={paused !== undefined} />
            ),
          },
        ]}
      />
    </Card>
  );
};
