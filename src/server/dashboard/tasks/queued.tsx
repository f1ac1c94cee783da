import type { FC } from 'hono/jsx';

import { duration, figure } from '../../../base/core/format';
import type { QueueSnapshot } from '../../../operations/monitoring/snapshot';
import { healthOf, pauseButtonOf } from '../overview/queues';
import { Callout } from '../ui/cards';
import { LinkButton } from '../ui/controls';
import { link } from '../ui/links';
import { State } from '../ui/state';
import { actionsColumn, Table } from '../ui/table';
import { useView } from '../ui/view';
import type { Status } from '../watcher';

/**
 * Shows the number of queued tasks per queue. The tasks cannot be listed, because RabbitMQ cannot show a message
 * without delivering it.
 */
export const QueuedTasks: FC<{ status: Status; queue: string | undefined }> = ({
  status,
  queue: only,
}) => {
  const rows = status.snapshot.queues
    .filter(({ queue }) => only === undefined || queue === only)
    .map((queue) => ({ ...queue, queued: status.taskCounts.get(queue.queueId)?.queued }))
    .sort((one, other) => one.queue.localeCompare(other.queue));
  return (
    <div class="card">
      <Callout
        tone="queued"
        icon="info"
        title="These tasks are still in RabbitMQ, which can count them but not list them."
        next="A task is listed once a trigger starts it, and a subtask always appears in its swarm. Tasks that were dispatched with a delay are not counted until they are due."
      >
        {useView().mayAct && (
          <LinkButton href={link('cancel-by-id', { queue: only })}>Cancel by ID…</LinkButton>
        )}
        <LinkButton href="swarms">View swarms</LinkButton>
      </Callout>
      <Table
        rows={rows}
        keyOf={({ queueId }) => queueId}
        columns={[
          { title: 'Queue', kind: 'name', cell: ({ queue }) => queue },
          { title: 'Status', cell: (queue) => <State {...healthOf(queue, status)} pill /> },
          { title: 'Queued', kind: 'number', cell: ({ queued }) => figure(queued) },
          {
            title: 'Of these, held by triggers',
            kind: 'number',
            cell: ({ queued, ready = 0 }) => figure(queued && queued - ready),
          },
          {
            title: 'Longest wait, at most',
            kind: 'number',
            cell: ({ oldest }) => (oldest ? duration(oldest * 1000) : '–'),
          },
          { title: 'Consumers', kind: 'number', cell: ({ consumers }) => figure(consumers) },
          actionsColumn((row: QueueSnapshot) => (
            <span class="row whole">
              {pauseButtonOf(row)}
              <LinkButton look="small danger" href={link('cancel-all', { queue: row.queue })}>
                Cancel all…<span class="hidden"> in {row.queue}</span>
              </LinkButton>
            </span>
          )),
        ]}
      />
    </div>
  );
};
