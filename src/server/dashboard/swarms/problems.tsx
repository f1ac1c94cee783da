import type { FC, PropsWithChildren } from 'hono/jsx';

import { counted, figure, sentence, sum } from '../../../base/core/format';
import { shorten } from '../../../base/core/text';
import { replayAdvice } from '../../../operations/monitoring/advice';
import { wordingOfBottleneck } from '../../../operations/monitoring/bottlenecks';
import type { Wording } from '../../../base/domain/wording';
import { readPause } from '../../../engine/queues/controls';
import { readQueueState } from '../../../engine/queues/queueState';
import type { RegisteredQueue } from '../../../engine/queues/queues';
import type { RedisClient } from '../../../base/redis/client';
import type { SwarmChild, SwarmTask } from '../../../operations/swarmTree/children';
import type { SwarmGroup } from '../../../operations/swarmTree/group';
import { wordingOfBudgetWait } from '../../../llm/costReports/format';
import { expectedEndOf } from '../../../operations/swarmTree/expectedEnd';
import { childName } from '../../../operations/swarmTree/names';
import type { SwarmTaskState } from '../../../operations/swarmTree/states';
import { stateOfJoin, type Swarm } from '../../../operations/swarmTree/swarm';
import { attemptsOfRecord } from '../../../engine/tasks/lookup/attempts';
import { isRequeued } from '../../../engine/tasks/records/status';
import { RETRY_VERDICTS, retryObstacle } from '../../../engine/tasks/lifecycle/retryNow';
import { checkboxValue } from '../taskFilter';
import { Callout } from '../ui/cards';
import { ActionButton, LinkButton } from '../ui/controls';
import { link } from '../ui/links';
import { WorkflowLink } from '../ui/n8nLinks';
import { fromNow, Time } from '../ui/time';
import { useView } from '../ui/view';
import { childLink, swarmLink, taskFields, taskLink } from './parts';
import { errorOf, readRetryable } from './retryable';
import type { RowContext } from './rows';

/** Maximum number of fan-out groups that are checked for tasks stuck in a paused or unconsumed queue. */
const CHECKED_GROUPS = 20;

/**
 * Loads example child tasks for each kind of problem, such as retrying or dead-lettered tasks. The examples come from
 * the whole swarm, so that they are the same on every page of the timeline.
 */
async function readExamples({ tree }: Swarm): Promise<SwarmChild[]> {
  const firstOfGroups = (state: SwarmTaskState, count: number) =>
    tree.groups
      .map((group) => [group, group.states.indexOf(state)] as const)
      .filter(([, index]) => index >= 0)
      .slice(0, count);
  const states = ['retrying', 'dead_lettered', 'unpublished'] as const;
  const positions = [
    ...states.flatMap((state) => firstOfGroups(state, 1)),
    ...firstOfGroups('queued', CHECKED_GROUPS),
  ];
  await tree.load(positions);
  return positions.flatMap((position) => tree.child(...position) ?? []);
}

/**
 * Returns a sentence that tells the user when the step after a fan-out starts. That step is either the join task, which
 * collects the results, or the rest of the parent workflow.
 */
function joinRule({ join, minDone }: SwarmGroup): string {
  const when =
    minDone === undefined
      ? 'all tasks have finished'
      : `${counted(minDone, 'task has', 'tasks have')} succeeded`;
  return `${join ? 'The join starts' : 'The workflow continues'} when ${when}.`;
}

export interface ProblemSources {
  readonly examples: readonly SwarmChild[];
  readonly retryable: readonly SwarmChild[];
  readonly queues: readonly RegisteredQueue[];
  readonly stalled: readonly StalledQueue[];
  /** What limits the queues in which the swarm's tasks wait. */
  readonly limits: readonly Wording[];
}

/** A queue that holds up the swarm's tasks because it is paused or has no trigger. */
interface StalledQueue {
  readonly name: string;
  readonly isPaused: boolean;
  readonly workflowId: string | undefined;
}

export async function readProblems(
  redis: RedisClient,
  swarm: Swarm,
  queues: readonly RegisteredQueue[],
): Promise<ProblemSources> {
  const examples = await readExamples(swarm);
  const awaited = new Set([
    ...examples.flatMap(({ group, index, queue, current }) => {
      const isQueued = group.states[index] === 'queued';
      if (!current) return queue && isQueued ? queue : [];
      const { record } = current;
      const isReplayed = isQueued && record.state === 'dead_lettered';
      return record.state === 'retrying' || isRequeued(record) || isReplayed
        ? taskFields(current).queue
        : [];
    }),
    ...[...swarm.joins].flatMap(([group, join]) =>
      stateOfJoin(group, join) === 'queued' ? taskFields(join).queue : [],
    ),
  ]);
  const check = async (name: string) => {
    const registered = queues.find(({ queue }) => queue === name);
    const isPaused = Boolean(registered && (await readPause(redis, registered.queueId)));
    const isConsumed = registered?.report?.isNow;
    return isConsumed && !isPaused ? [] : { name, isPaused, workflowId: registered?.workflowId };
  };
  const stalled = (await Promise.all([...awaited].map(check))).flat();
  const readLimit = async ({ queue, queueId }: RegisteredQueue) => {
    if (!awaited.has(queue) || stalled.some(({ name }) => name === queue)) return [];
    const { bottleneck } = await readQueueState(redis, queueId);
    return bottleneck ? wordingOfBottleneck(queue, bottleneck) : [];
  };
  const limits = swarm.progress.queued > 0 ? (await Promise.all(queues.map(readLimit))).flat() : [];
  return { examples, retryable: await readRetryable(redis, swarm), queues, stalled, limits };
}

/** Shows the swarm's problems, with the first affected task as the example for each kind of problem. */
export const Problems: FC<ProblemSources & { context: RowContext }> = ({
  context,
  examples,
  retryable,
  queues,
  stalled,
  limits,
}) => {
  const { swarm, withInput } = context;
  const { progress, root, joins, last } = swarm;
  const inState = (state: SwarmTaskState) =>
    examples.filter(({ group, index }) => group.states[index] === state);
  const others = (state: SwarmTaskState) =>
    progress[state] > 1 && (
      <LinkButton
        href={swarmLink(swarm, { show: 'problems' })}
      >{`View all ${figure(progress[state])}`}</LinkButton>
    );
  const ofRoot = (state: SwarmTaskState) =>
    [root, ...joins.values()]
      .flatMap((task) =>
        task?.record.state === state
          ? { task, name: task === root ? 'The parent task' : 'The join' }
          : [],
      )
      .slice(0, 1);
  const problems = [
    ...ofRoot('dead_lettered').map(({ task, name }) => (
      <Callout
        tone="bad"
        icon="dead"
        title={`${name} is a dead letter:`}
        detail={errorText(task.record.error)}
        next="Fix the cause, then replay it."
      >
        <LinkButton href={taskLink(task)}>View task</LinkButton>
      </Callout>
    )),
    ...stalled.map(stalledQueue),
    ...ofRoot('retrying').map((retrying) => <Retrying {...retrying} queues={queues} />),
    ...inState('retrying').map(
      (child) =>
        child.current && (
          <Retrying
            task={child.current}
            all={swarm.tree.knownChildren.flatMap(({ current }) =>
              current?.record.state === 'retrying' ? current : [],
            )}
            name={childName(child, withInput)}
            queues={queues}
            next={last.closedBy ? undefined : joinRule(last)}
          >
            {others('retrying')}
          </Retrying>
        ),
    ),
    ...(retryable.length > 0 ? retryable.slice(0, 1) : inState('dead_lettered')).map((child) => {
      const href = childLink(child, child.current);
      return (
        <Callout
          tone="bad"
          icon="dead"
          title={`${childName(child, withInput)} is a dead letter:`}
          detail={errorText(errorOf(child))}
          next={
            retryable.length > 0
              ? `Fix the cause, then retry while the parent still waits. ${joinRule(child.group)}`
              : replayAdvice(errorOf(child), 1, 1)
          }
        >
          {others('dead_lettered')}
          {href && <LinkButton href={href}>View task</LinkButton>}
          <RetryFailed swarm={swarm} tasks={retryable} />
        </Callout>
      );
    }),
    progress.too_late > 0 && (
      <Callout
        tone="warn"
        title={`${counted(progress.too_late, 'task')} succeeded too late.`}
        detail="The parent had stopped waiting, and did not get the result."
        next="Download the results, or run the workflow again."
      >
        <LinkButton href={swarmLink(swarm, { show: 'problems' })}>View tasks</LinkButton>
      </Callout>
    ),
    ...inState('unpublished').map(({ completion }) => (
      <Callout
        tone="bad"
        title={`${counted(progress.unpublished, 'task was', 'tasks were')} not sent:`}
        detail={errorText(completion?.message ?? 'The fan-out was interrupted')}
        next="Check the queue or exchange in the node that fans out, then run the workflow again."
      >
        <LinkButton href={swarmLink(swarm, { show: 'problems' })}>View tasks</LinkButton>
      </Callout>
    )),
    ...pace(context, limits),
    closedEarly(swarm),
    failedSteps(swarm),
  ].filter(Boolean);
  return problems.length === 0 ? null : (
    <section class="card" aria-label="Problems">
      {problems}
    </section>
  );
};

const errorText = (error = 'The error is no longer stored'): string =>
  sentence(shorten(error, 200));

/** Opens the confirmation of a replay. Each queue has its own dead letters, and therefore its own button. */
const RetryFailed: FC<{ swarm: Swarm; tasks: readonly SwarmChild[] }> = ({ swarm, tasks }) => {
  const queues = new Set(
    tasks.flatMap(({ current, queue }) => (current ? taskFields(current).queue : (queue ?? []))),
  );
  if (!useView().mayAct) return null;
  return (
    <>
      {[...queues].map((queue) => (
        <LinkButton
          href={link('act', { queue, swarm: swarm.first.group, kind: 'replay' })}
          icon="retrying"
          look="primary"
        >
          {queues.size > 1 ? `Retry failed tasks in "${queue}"…` : 'Retry failed tasks…'}
        </LinkButton>
      ))}
    </>
  );
};

interface RetryingProps {
  readonly task: SwarmTask;
  readonly name: string;
  readonly queues: readonly RegisteredQueue[];
  /** The tasks that the Retry button applies to. Defaults to `task` only. */
  readonly all?: readonly SwarmTask[];
  readonly next?: string | undefined;
}

const Retrying: FC<PropsWithChildren<RetryingProps>> = ({
  task,
  name,
  queues,
  all,
  next,
  children,
}) => {
  const { failedAttempts: failed, retryAt = 0 } = task.record;
  const { error, node, outcome } = attemptsOfRecord(task.record).attempts.at(-1) ?? {};
  const max = queues.find(({ queueId }) => queueId === task.queueId)?.consumer?.maxAttempts;
  const times = ['once', 'twice'][failed - 1] ?? `${failed} times`;
  const obstacle = retryObstacle(task.record);
  const isDue = obstacle === 'already_due';
  const attempt = `Attempt ${failed + 1}${max && max > failed ? ` of ${max}` : ''}`;
  return (
    <Callout
      tone="warn"
      icon="retrying"
      title={
        outcome === 'failed'
          ? `${name} has failed ${times}${node ? ` at ${node}` : ''}:`
          : `${name} is snoozed:`
      }
      detail={`${errorText(error)} ${attempt} ${isDue ? 'is queued' : `starts ${fromNow(retryAt)}`}.`}
      next={obstacle && !isDue ? RETRY_VERDICTS[obstacle] : next}
    >
      {children}
      <LinkButton href={taskLink(task)}>View task</LinkButton>
      <RetryButton tasks={all ?? [task]} />
    </Callout>
  );
};

/** Maximum number of tasks per Retry button, which keeps the form within the request size limit. */
const MAX_RETRIED = 100;

const RetryButton: FC<{ tasks: readonly SwarmTask[] }> = ({ tasks }) => {
  const delayed = tasks.filter(({ record }) => !retryObstacle(record)).slice(0, MAX_RETRIED);
  if (delayed.length === 0) return null;
  const selected = delayed.map(taskFields).map(({ queue, key }) => checkboxValue(queue, key));
  return (
    <ActionButton action="retry" fields={{ task: selected }} icon="retrying" look="primary">
      {tasks.length > 1 ? `Retry ${delayed.length} now` : 'Retry now'}
    </ActionButton>
  );
};

function stalledQueue({ name, isPaused, workflowId }: StalledQueue) {
  if (isPaused) {
    return (
      <Callout
        tone="paused"
        icon="paused"
        title={`The queue "${name}" is paused.`}
        next="Tasks of this swarm wait until you resume it. The deadline still applies."
      >
        <ActionButton action="resume" fields={{ queue: name }} icon="play">
          Resume
        </ActionButton>
      </Callout>
    );
  }
  return (
    <Callout
      tone="bad"
      title={`No trigger consumes the queue "${name}".`}
      detail="Tasks of this swarm are waiting for it."
      next="Check that the workflow of this queue is published and its trigger has started."
    >
      <WorkflowLink isButton workflowId={workflowId}>
        Open workflow
      </WorkflowLink>
    </Callout>
  );
}

function failedSteps({ tree }: Swarm) {
  const [first, ...others] = tree.groups.filter(({ withFailedSteps }) => withFailedSteps > 0);
  if (!first) return undefined;
  const count = sum([first, ...others].map(({ withFailedSteps }) => withFailedSteps));
  // The task list can search for only one group.
  const text = others.length === 0 ? first.group : undefined;
  return (
    <Callout
      tone="warn"
      title={`${counted(count, 'task is', 'tasks are')} done with failed steps.`}
      detail="A tool failed, or the workflow went past an error, so results may be incomplete."
    >
      <LinkButton href={link('tasks', { state: 'done', steps: 'failed', text })}>
        View tasks
      </LinkButton>
    </Callout>
  );
}

/** Says why a running swarm is slow, and whether it will miss its deadline. */
function pace({ swarm, now, budgetWait }: RowContext, limits: readonly Wording[]) {
  const { at, late } = expectedEndOf(swarm.tree, now) ?? {};
  const slowed = budgetWait && wordingOfBudgetWait(budgetWait);
  return [
    ...(slowed ? [slowed] : limits).map(({ text, detail, hint }) => (
      <Callout
        tone={slowed ? 'warn' : 'queued'}
        icon="gauge"
        title={text}
        detail={detail}
        next={hint}
      />
    )),
    late && (
      <Callout
        tone="warn"
        title="At this pace, the tasks will not end before the deadline."
        detail={
          <>
            They need until about <Time at={at} />, and the deadline is at{' '}
            <Time at={late.deadline} />.
          </>
        }
        next={`Let more tasks run at once. For the next run, raise Deadline in ${late.about.node ?? 'the fan-out'}.`}
      />
    ),
  ];
}

function closedEarly({ tree }: Swarm) {
  const group = tree.groups.find(
    ({ closedBy }) => closedBy === 'deadline' || closedBy === 'hopeless',
  );
  if (!group) return undefined;
  const { closedBy, minDone = 1, about } = group;
  const node = about.node ?? 'the fan-out';
  const text =
    closedBy === 'deadline'
      ? {
          title: (
            <>
              {`The deadline of ${node} passed at `}
              <Time at={group.deadline} />.
            </>
          ),
          next: 'Later results are not counted. Raise Deadline, or let more tasks run at once.',
        }
      : {
          title: `Too many tasks failed: ${node} needed ${counted(minDone, 'success', 'successes')}.`,
          next: 'Fix the cause of the failures, then run the workflow again.',
        };
  return (
    <Callout tone="warn" {...text}>
      <WorkflowLink isButton workflowId={about.workflow?.id}>
        Open workflow
      </WorkflowLink>
    </Callout>
  );
}
