import type { Child, FC } from 'hono/jsx';

import { counted, sentence } from '../../../base/core/format';
import { currentTime } from '../../../base/core/time';
import { describeStep } from '../../../base/domain/failedSteps';
import { adviceFor, replayAdvice } from '../../../operations/monitoring/advice';
import { retryObstacle, RETRY_VERDICTS } from '../../../engine/tasks/lifecycle/retryNow';
import { formatProgress } from '../../../engine/tasks/records/taskProgress';
import { REPLAYED, shownState } from '../../../engine/tasks/lookup/replayed';
import { WAITS } from '../../../engine/tasks/records/status';
import { ReplayOrDiscard } from '../deadLetters/list';
import { REFRESH_MS, type Screen } from '../frame';
import { PauseRow } from '../problemList';
import { SwarmCard } from '../swarms/card';
import { Callout } from '../ui/cards';
import { ActionButton, LinkButton } from '../ui/controls';
import { CodeCard } from '../ui/json';
import { link } from '../ui/links';
import { ExecutionLink } from '../ui/n8nLinks';
import { State, STATES } from '../ui/state';
import { fromNow, Time } from '../ui/time';
import { useView } from '../ui/view';
import { taskParams } from './address';
import { Attempts } from './attempts';
import { CancelButton } from './cancel';
import { Details, Input, Result, Usage } from './cards';
import type { TaskDetails } from './details';
import { KeptStepsCard } from './keptSteps';

/** The dead-letter reason for a task whose execution a user stopped in n8n. */
const STOPPED = 'canceled_by_user';

/**
 * How long the screen keeps refreshing after a task ends, in ms. The task's input, final costs and dead letter may be
 * stored slightly later.
 */
const SETTLING_MS = 10_000;

const isUnfinished = ({ report }: TaskDetails): boolean =>
  ['queued', 'running', 'retrying', 'waiting'].includes(report.state);
const hasOpenGroup = ({ report }: TaskDetails): boolean =>
  report.history.some(({ group }) => group?.state === 'open');

export function taskScreen(task: TaskDetails): Screen {
  const {
    queue: { queue },
    pause,
    report,
    about,
    deadLetter,
    swarm,
  } = task;
  const state = shownState(task);
  const mayRun = isUnfinished(task) || state === 'unknown' || state === 'replayed';
  const isLive =
    mayRun || hasOpenGroup(task) || currentTime() - (task.record.endedAt ?? 0) < SETTLING_MS;
  const content = (
    <>
      <div class="card" id="problems">
        {report.state === 'retrying' && <Retrying {...task} />}
        {(deadLetter ?? state === 'dead_lettered') && <DeadLettered {...task} />}
        {report.failed_steps?.map((step) => (
          <Callout tone="warn" title={`${describeStep(step)}:`} detail={sentence(step.message)} />
        ))}
        {swarm?.self?.group.states[swarm.self.index] === 'too_late' && (
          <Callout
            tone="warn"
            title="The parent had stopped waiting, and did not get the result."
          />
        )}
        {mayRun && <PauseRow queue={queue} paused={pause} />}
      </div>
      <div class="split wide">
        <div class="stack start">
          <Attempts {...task} />
          {task.keptSteps && <KeptStepsCard {...task.keptSteps} />}
          <Input {...task} />
          <Result {...report} />
          {deadLetter && <CodeCard title="Headers" value={deadLetter.headers} />}
          {deadLetter?.stack && <CodeCard title="Stack trace" value={deadLetter.stack} />}
        </div>
        <div class="stack start">
          <Usage {...report} />
          <Details {...task} />
          {swarm && <SwarmCard {...swarm} />}
        </div>
      </div>
    </>
  );
  return {
    title: about.name,
    section: deadLetter ? 'deadLetters' : 'tasks',
    crumbs: [{ title: queue, href: link(deadLetter ? 'dead-letters' : 'tasks', { queue }) }],
    badge: <State {...STATES[state]} pill />,
    summary: (
      <>
        {state === 'replayed' ? REPLAYED : summaryOf(task)}{' '}
        {report.progress && (
          <>
            Progress at <Time at={report.progress.at} />: {formatProgress(report.progress)}
          </>
        )}
      </>
    ),
    actions: <Actions {...task} />,
    content,
    refreshMs: isLive ? REFRESH_MS.fast : undefined,
  };
}

function summaryOf({
  queue,
  report,
  record: { retryAt = 0, state: recorded },
}: TaskDetails): Child {
  const { state, ended_at: endedAt, waits_for: wait } = report;
  const [number, max = 0] = [report.failed_attempts + 1, queue.consumer?.maxAttempts];
  const attempt = number <= max ? `${number} of ${max}` : number;
  const at = endedAt && (
    <>
      {' '}
      at <Time at={endedAt} />
    </>
  );
  if (report.hold) return `Held: ${report.hold}`;
  if (wait) return `Waiting for ${WAITS[wait]}.`;
  switch (state) {
    case 'unknown':
      return 'Redis has no record of this task. It may still be in RabbitMQ, or its record may have expired.';
    case 'queued':
      return number === 1 ? 'It has not started yet.' : `Attempt ${attempt} has not started yet.`;
    case 'running':
      return `Attempt ${attempt} is running.`;
    case 'retrying':
      return (
        <>
          Attempt {attempt} is due at <Time at={retryAt} /> ({fromNow(retryAt)}).
        </>
      );
    case 'waiting':
      return (
        <>
          Its execution waits at a Wait node or at Run in Parallel, until <Time at={retryAt} /> at
          the latest.
        </>
      );
    case 'done':
      return (
        <>
          Succeeded{at}
          {recorded && ` on attempt ${attempt}`}
          {report.failed_steps && `, with ${counted(report.failed_steps.length, 'failed step')}`}.
        </>
      );
    case 'dead_lettered':
      return (
        <>
          {report.reason === STOPPED ? 'A user stopped its execution' : 'Dead-lettered'}
          {at}.
        </>
      );
    case 'canceled':
      return <>Canceled{at}.</>;
  }
}

const Actions: FC<TaskDetails> = (task) => {
  const { queue, query, report, about, attempts, swarm } = task;
  return (
    <>
      {swarm && <LinkButton href={swarm.href}>View swarm</LinkButton>}
      <ExecutionLink
        id={report.execution ?? attempts.at(-1)?.execution}
        workflowId={about.workflowId}
        isButton
      />
      {useView().mayAct && (isUnfinished(task) || hasOpenGroup(task)) && (
        <CancelButton
          fields={taskParams(queue.queue, query)}
          label={hasOpenGroup(task) ? 'Cancel with subtasks' : 'Cancel task'}
        />
      )}
    </>
  );
};

const Retrying: FC<TaskDetails> = ({ queue: { queue }, about: { key }, record, attempts }) => {
  const { error = '', node, outcome } = attempts.at(-1) ?? {};
  const obstacle = retryObstacle(record);
  const isSnoozed = outcome === 'snoozed';
  return (
    <Callout
      tone="retrying"
      icon="retrying"
      title={
        isSnoozed
          ? 'The task was postponed, which does not count as an attempt.'
          : `The last attempt failed${node ? ` in ${node}` : ''}.`
      }
      detail={error && sentence(error)}
      next={obstacle ? RETRY_VERDICTS[obstacle] : adviceFor(error)}
    >
      {!obstacle && (
        <ActionButton action="retry" fields={{ queue, key }} icon="retrying" look="primary">
          Retry now
        </ActionButton>
      )}
    </Callout>
  );
};

const DeadLettered: FC<TaskDetails> = ({
  queue: { queue },
  report,
  about,
  deadLetter,
  deadLetterError,
  isTooLate,
}) => {
  const { reason, message } = deadLetter ?? report;
  const { key, state: current } = about;
  let next: Child =
    reason === STOPPED && !isTooLate
      ? 'Replay it to run it again.'
      : replayAdvice(deadLetter?.cause, 1, isTooLate ? 1 : 0);
  if (!deadLetter)
    next = deadLetterError ?? 'Its dead letter has been replayed, discarded or removed.';
  else if (report.state === 'done')
    next = 'The task has succeeded since, so you can discard its dead letter.';
  else if (current && current !== 'dead_lettered') {
    next = (
      <>
        Check{' '}
        <a href={link('task', { queue, key, type: 'delivery' })}>
          the {current} task with the same key
        </a>{' '}
        before you replay it.
      </>
    );
  }
  return (
    <Callout
      tone={reason === STOPPED ? 'canceled' : 'bad'}
      title={sentence(message ?? 'The task was dead-lettered')}
      detail={<code>{reason}</code>}
      next={next}
    >
      {deadLetter && <ReplayOrDiscard selection={{ queue, key, id: deadLetter.id }} />}
    </Callout>
  );
};
