import type { Child, FC } from 'hono/jsx';

import { counted, figure, sentence } from '../../../core/format';
import { currentTime } from '../../../core/time';
import { adviceFor, replayAdvice } from '../../../monitoring/advice';
import type { QueueSnapshot } from '../../../monitoring/snapshot';
import { describePause } from '../../../queues/controls';
import { MAX_BUDGETS } from '../observation';
import { isSevere, type Problem } from '../problems';
import { Callout } from '../ui/cards';
import { ActionButton, LinkButton } from '../ui/controls';
import { link } from '../ui/links';
import { ExecutionLink, WorkflowLink } from '../ui/n8nLinks';
import { fromNow, Time } from '../ui/time';
import { useView } from '../ui/view';
import type { Status } from '../watcher';

/** Number of problems shown before the rest of the list is collapsed. */
const UNFOLDED = 4;
/** Scheduled retries are listed on the overview only if they are more than this many ms away. */
const LONG_RETRY_MS = 30_000;

const Folded: FC<{ entries: readonly Child[]; hasMoreBudgets: boolean }> = ({
  entries,
  hasMoreBudgets,
}) => (
  <section id="problems" class="card" aria-label="Problems">
    {entries.slice(0, UNFOLDED)}
    {entries.length > UNFOLDED && (
      <details>
        <summary>
          {figure(entries.length - UNFOLDED)} more
          {hasMoreBudgets && `, including only the ${MAX_BUDGETS} budgets closest to their limits`}
        </summary>
        {entries.slice(UNFOLDED)}
      </details>
    )}
  </section>
);

const rowsOf = (problems: readonly Problem[], status: Status): Child[] =>
  problems.map((problem) => <ProblemRow problem={problem} status={status} />);

const isBudgetListFull = (problems: readonly Problem[]): boolean =>
  problems.filter(({ of }) => of === 'budget').length >= MAX_BUDGETS;

/** Lists the problems that are relevant to one screen, as selected by `only`. */
export const Problems: FC<{ status: Status | undefined; only: (problem: Problem) => boolean }> = ({
  status,
  only,
}) => {
  const problems = status?.problems.filter(only) ?? [];
  if (!status || problems.length === 0) return null;
  return <Folded entries={rowsOf(problems, status)} hasMoreBudgets={isBudgetListFull(problems)} />;
};

/** The overview's health summary: severe problems first, then paused queues and long retry delays, then warnings. */
export const Verdict: FC<{ status: Status }> = ({ status }) => {
  const { problems, snapshot, lastRetries } = status;
  const hasLongRetry = ({ queueId, queue }: QueueSnapshot) =>
    (lastRetries.get(queueId)?.dueAt ?? 0) > currentTime() + LONG_RETRY_MS &&
    !problems.some(
      ({ alert, name }) => name === queue && (alert === 'outage' || alert === 'failing'),
    );
  const entries = [
    ...rowsOf(problems.filter(isSevere), status),
    ...snapshot.queues.filter(({ paused }) => paused).map((queue) => <PauseRow {...queue} />),
    ...snapshot.queues
      .filter(hasLongRetry)
      .map((queue) => <RetryRow queue={queue} status={status} />),
    ...rowsOf(
      problems.filter((problem) => !isSevere(problem)),
      status,
    ),
  ];
  const healthy = (
    <Callout
      tone="done"
      icon="done"
      title="Everything works."
      detail="No queue, rate limit or budget needs attention."
    />
  );
  return (
    <Folded
      entries={entries.length > 0 ? entries : [healthy]}
      hasMoreBudgets={isBudgetListFull(problems)}
    />
  );
};

export const PauseRow: FC<Pick<QueueSnapshot, 'queue' | 'paused' | 'consumers'>> = ({
  queue,
  paused,
  consumers,
}) =>
  paused ? (
    <Callout
      tone="paused"
      icon="paused"
      title={`Queue "${queue}" is paused.`}
      detail={
        <>
          {paused.by ?? 'Somebody'} paused it at <Time at={paused.at} />.
        </>
      }
      next={`${describePause(paused, consumers)} Running executions finish, and other tasks wait until you resume it.`}
    >
      <ActionButton action="resume" fields={{ queue }} icon="play">
        Resume
      </ActionButton>
    </Callout>
  ) : null;

interface QueueProps {
  readonly queue: QueueSnapshot;
  readonly status: Status;
}

const RetryRow: FC<QueueProps> = ({ queue, status }) => {
  const count = status.taskCounts.get(queue.queueId)?.retrying ?? 0;
  const { dueAt = 0, lastError } = status.lastRetries.get(queue.queueId) ?? {};
  return (
    <Callout
      tone="retrying"
      icon="retrying"
      title={`${counted(count, 'task')} in "${queue.queue}" ${count === 1 ? 'is' : 'are'} waiting to retry.`}
      detail={lastError && `${count === 1 ? '' : 'For example: '}${sentence(lastError.message)}`}
      next={`If the cause is fixed, retry now. Otherwise ${count === 1 ? 'it' : 'the last one'} runs ${fromNow(dueAt)}.`}
    >
      <RetryButtons queue={queue} status={status} />
    </Callout>
  );
};

/**
 * The "View tasks" and "Retry now" buttons. During an outage, "Retry now" appears even if no task is retrying, because
 * it also starts the circuit breaker's next trial.
 */
const RetryButtons: FC<QueueProps & { look?: string }> = ({
  queue: { queueId, queue, outage },
  status,
  look,
}) => {
  const count = status.taskCounts.get(queueId)?.retrying ?? 0;
  return (
    <>
      <LinkButton href={link('tasks', { state: count > 0 ? 'retrying' : 'running', queue })}>
        View tasks
      </LinkButton>
      {(count > 0 || outage) && (
        <ActionButton action="retry-queue" fields={{ queue }} icon="retrying" look={look}>
          Retry now
        </ActionButton>
      )}
    </>
  );
};

interface ProblemProps {
  readonly problem: Problem;
  readonly status: Status;
}

const ProblemRow: FC<ProblemProps> = ({ problem, status }) => {
  const { of, cause, value = cause?.count, since } = problem;
  const isPaused = isPausedLimit({ problem, status });
  const share = cause && cause.count !== value ? `${figure(cause.count)} of them: ` : '';
  const { title, next } = wordingOf(problem);
  return (
    <Callout
      tone={isSevere(problem) && !isPaused ? 'bad' : 'warn'}
      icon={of === 'budget' ? 'costs' : of === 'rate_limit' ? 'gauge' : 'alert'}
      title={title}
      detail={
        <>
          {cause && share + sentence(cause.cause)}{' '}
          <span class="muted since">
            {cause ? 'Since' : 'Seen since'} <Time at={since} />.
          </span>
        </>
      }
      next={isPaused ? 'Its LLM requests wait until you resume it.' : next}
    >
      <ProblemButtons problem={problem} status={status} />
    </Callout>
  );
};

const isPausedLimit = ({ problem: { alert, name }, status }: ProblemProps): boolean =>
  alert === 'rate_limit_blocked' &&
  status.snapshot.rateLimits.some((one) => one.name === name && one.state?.paused);

/**
 * Returns the dashboard's wording for an active problem. The alert's own `text` is more neutral, because it is also
 * sent when the alert is resolved.
 */
function wordingOf({ alert, name, value = 0, text, hint, cause, tooLate = 0 }: Problem): {
  title: string;
  next: string;
} {
  const advice = adviceFor(cause?.cause ?? '');
  const wordings: Partial<Record<Problem['alert'], readonly [title: string, next: string]>> = {
    dead_letters: [
      `Queue "${name}" has ${counted(value, 'dead letter')}.`,
      replayAdvice(cause?.cause, value, tooLate),
    ],
    no_consumers: [`Tasks are queued in "${name}", and no trigger consumes them.`, hint],
    stalled: [`Queue "${name}" is stalled with ${counted(value, 'task')}.`, hint],
    failing: [text, `${advice} ${hint}`],
    outage: [
      `Every task in "${name}" is failing.`,
      `${advice} Until a task succeeds, the trigger tries one task at a time, and failures do not count as attempts for 24 hours.`,
    ],
  };
  const [title, next] = wordings[alert] ?? [text, hint];
  return { title, next };
}

const ProblemButtons: FC<ProblemProps> = ({ problem, status }) => {
  const { alert, of, name } = problem;
  const { here, mayAct } = useView();
  if (of === 'budget') {
    const budget = status.snapshot.budgets.find(
      (one) => one.budget === name && one.tenant === problem.tenant,
    );
    return (
      <>
        <WorkflowLink workflowId={budget?.workflowId} isButton>
          Open workflow
        </WorkflowLink>
        <LinkButton href="costs?by=budget">View budgets</LinkButton>
      </>
    );
  }
  if (mayAct && isPausedLimit({ problem, status }))
    return (
      <ActionButton action="resume" fields={{ rate_limit: name }} icon="play">
        Resume
      </ActionButton>
    );
  if (of === 'rate_limit')
    return (
      <>
        <LinkButton href={link('rate-limits', { name })}>View rate limit</LinkButton>
        {alert === 'rate_limit_blocked' && Number(problem.value) > 0 && (
          <ActionButton action="unblock" fields={{ rate_limit: name }} icon="play">
            Unblock
          </ActionButton>
        )}
      </>
    );
  if (alert === 'trigger_failed')
    return (
      <WorkflowLink workflowId={problem.workflowId} isButton>
        Open workflow
      </WorkflowLink>
    );
  if (alert === 'resume_failed') return <LinkButton href="swarms">View swarms</LinkButton>;
  const queue = status.snapshot.queues.find((one) => of === 'queue' && one.queue === name);
  if (!queue) return <LinkButton href={here}>Check again</LinkButton>;
  if (alert === 'dead_letters')
    return <LinkButton href={link('dead-letters', { queue: name })}>View dead letters</LinkButton>;
  if (alert === 'outage' || alert === 'failing') {
    const example = status.lastRetries.get(queue.queueId);
    return (
      <>
        <ExecutionLink id={example?.execution} workflowId={example?.workflowId} isButton />
        <RetryButtons queue={queue} status={status} look="primary" />
      </>
    );
  }
  const state = alert === 'stalled' ? 'running' : alert === 'callbacks_failed' ? 'done' : 'queued';
  return (
    <>
      <WorkflowLink workflowId={status.workflowIds.get(queue.queueId)} isButton>
        Open workflow
      </WorkflowLink>
      <LinkButton href={link('tasks', { state, queue: name })}>View tasks</LinkButton>
    </>
  );
};
