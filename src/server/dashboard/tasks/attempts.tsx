import type { FC } from 'hono/jsx';

import { compact, duration } from '../../../base/core/format';
import { currentTime } from '../../../base/core/time';
import { describeStart } from '../../../base/failures/startingPoint';
import type { AttemptOutcome, TaskAttempt } from '../../../engine/tasks/lookup/attempts';
import { formatCost } from '../../../llm/costReports/format';
import { AttemptsTimeline } from '../swarms/attemptsTimeline';
import { Card, Empty } from '../ui/cards';
import { ExecutionLink } from '../ui/n8nLinks';
import { type Look, State, STATES } from '../ui/state';
import { Table } from '../ui/table';
import { Time } from '../ui/time';
import type { TaskDetails } from './details';

const OUTCOMES: Readonly<Record<AttemptOutcome, Look>> = {
  succeeded: { ...STATES.done, label: 'Succeeded' },
  failed: { ...STATES.dead_lettered, label: 'Failed' },
  crashed: { ...STATES.dead_lettered, label: 'Crashed' },
  snoozed: { ...STATES.retrying, label: 'Snoozed' },
  waiting: STATES.waiting,
  running: STATES.running,
  canceled: STATES.canceled,
};

/**
 * Returns when the task was dispatched, if known. A `sentAt` later than the first delivery (`firstSeenAt`) is ignored:
 * it means that the sender set no timestamp, and the value comes from a retry.
 */
export const sentAtOf = ({
  sentAt,
  firstSeenAt = Infinity,
}: TaskDetails['record']): number | undefined =>
  sentAt !== undefined && sentAt <= firstSeenAt ? sentAt : undefined;

function durationOf({ outcome, startedAt, endedAt }: TaskAttempt): string {
  const end = outcome === 'running' || outcome === 'waiting' ? currentTime() : endedAt;
  return duration(startedAt && end && end - startedAt);
}

const Failure: FC<TaskAttempt> = ({ error, node, retryDelayMs, isBeforeReplay, start }) => {
  const notes = [
    node,
    retryDelayMs && `retry delay ${duration(retryDelayMs)}`,
    isBeforeReplay && 'before a replay',
  ];
  return (
    <>
      {error ?? '–'}
      <small>{notes.filter(Boolean).join(' · ')}</small>
      {start && <small>This attempt {describeStart(start)}.</small>}
    </>
  );
};

export const Attempts: FC<TaskDetails> = ({ attempts, isCut, record, about }) => {
  if (attempts.length === 0)
    return (
      <Card title="Attempts">
        <Empty icon="queued" title="No attempt is recorded" />
      </Card>
    );
  const { state, endedAt, retryAt } = record;
  const sentAt = sentAtOf(record);
  return (
    <Card
      title="Attempts"
      aside={
        sentAt &&
        endedAt && <small class="end">{duration(endedAt - sentAt)} from dispatch to the end</small>
      }
      footer={isCut && 'Earlier attempts may be missing, because the history of a task is limited.'}
    >
      <AttemptsTimeline
        attempts={attempts}
        sentAt={sentAt}
        retryAt={state === 'retrying' ? retryAt : undefined}
      />
      <Table
        rows={attempts}
        columns={[
          {
            title: 'Attempt',
            kind: 'name',
            cell: ({ number, outcome }) => (
              <State
                {...OUTCOMES[outcome]}
                label={`${number ? `#${number} ` : ''}${OUTCOMES[outcome].label}`}
              />
            ),
          },
          { title: 'Error', kind: 'long', cell: (attempt) => <Failure {...attempt} /> },
          { title: 'Started', kind: 'whole', cell: ({ startedAt }) => <Time at={startedAt} /> },
          { title: 'Duration', kind: 'number', cell: durationOf },
          {
            title: 'LLM requests',
            kind: 'number',
            cell: ({ usage }) => (usage ? compact(usage.calls) : '–'),
          },
          {
            title: 'Cost',
            kind: 'number',
            cell: ({ usage }) => (usage?.calls ? formatCost(usage) : '–'),
          },
          {
            title: 'Execution',
            kind: 'number',
            cell: ({ execution }) => <ExecutionLink id={execution} workflowId={about.workflowId} />,
          },
        ]}
      />
    </Card>
  );
};
