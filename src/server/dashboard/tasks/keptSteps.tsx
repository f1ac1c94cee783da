import type { FC } from 'hono/jsx';

import { counted } from '../../../base/core/format';
import type { FinishedNode } from '../../../engine/tasks/steps/summary';
import {
  AFTER_INTERRUPTION,
  countKept,
  type KeptSteps,
} from '../../../operations/monitoring/keptSteps';
import { Card } from '../ui/cards';
import { type Column, Table } from '../ui/table';

const COLUMNS: readonly Column<FinishedNode>[] = [
  {
    title: 'Node',
    kind: 'name',
    cell: ({ node, workflow }) => (
      <>
        {node}
        {workflow && <small>in {workflow}</small>}
      </>
    ),
  },
  { title: 'Writes', cell: ({ isWrite }) => (isWrite ? 'Yes' : 'No') },
  {
    title: 'Kept',
    cell(node) {
      const { always, later } = countKept(node);
      return [always, later && `${later} only ${AFTER_INTERRUPTION}`].filter(Boolean).join('; ');
    },
  },
];

export const KeptStepsCard: FC<KeptSteps> = ({ nodes, omitted, outlook, warning }) => (
  <Card title="Kept steps" footer={omitted > 0 && `And ${counted(omitted, 'more node')}.`}>
    <p class="absent">
      {warning && <b class="ink bad">{warning} </b>}
      {outlook}
      {nodes.length === 0 && !warning && ' No step has finished.'}
    </p>
    {nodes.length > 0 && <Table rows={nodes} columns={COLUMNS} />}
  </Card>
);
