import { nameOfStep } from '../../../base/domain/failedSteps';
import type { UsageReport } from '../../../base/domain/usage';
import { attemptsOfRecord } from '../../../engine/tasks/lookup/attempts';
import type { BudgetWait } from '../../../llm/spending/budgetWaits';
import { isJoin, type SwarmChild, type SwarmTask } from '../../../operations/swarmTree/children';
import type { SwarmGroup } from '../../../operations/swarmTree/group';
import { childName, rootOf, swarmName } from '../../../operations/swarmTree/names';
import type { OutlineRow } from '../../../operations/swarmTree/outline';
import { isFinished } from '../../../operations/swarmTree/states';
import { stateOfJoin, type Swarm } from '../../../operations/swarmTree/swarm';
import { usageOfChild, usageOfGroup } from '../../../operations/swarmTree/usage';
import type { Look } from '../ui/state';
import { childLink, SWARM_LOOKS, TASK_LOOKS, taskFields, taskLink } from './parts';
import { type TimeInterval, type Span, spansOf } from './spans';

/** The content of one row in the swarm's waterfall chart. */
export interface RowContent {
  readonly name: string;
  readonly href?: string | undefined;
  readonly look: Look;
  readonly spans: readonly Span[];
  /** Text shown after the row's last bar. */
  readonly note?: string | undefined;
  readonly retryAt?: number | undefined;
  /** Whether this is a future step, which starts once the fan-out group has finished. */
  readonly isPlanned?: boolean;
  /** Whether the row marks a point in time and so has no duration. */
  readonly isEvent?: boolean;
  readonly usage?: UsageReport | undefined;
}

export interface RowContext {
  readonly swarm: Swarm;
  readonly now: number;
  readonly withInput: boolean;
  /** The start of each task's result, by the ID of its row. */
  readonly excerpts: ReadonlyMap<string, string>;
  readonly budgetWait: BudgetWait | undefined;
}

export function contentOf(row: OutlineRow, context: RowContext): RowContent {
  return { root: ofRoot, group: ofGroup, child: ofChild, sequel: ofSequel }[row.kind](row, context);
}

const waitFor = ({ openedAt, closedAt }: SwarmGroup, now: number): TimeInterval => ({
  from: openedAt,
  to: closedAt ?? now,
});

/**
 * Builds a task's timeline. `below` holds the groups of subtasks that the task created. Waiting time is drawn only for
 * the Run in Parallel node, because the Fan Out operation does not wait for its subtasks.
 */
function ofTask(
  { record }: SwarmTask,
  below: readonly SwarmGroup[],
  now: number,
  queuedAt?: number,
) {
  const { attempts } = attemptsOfRecord(record);
  const retryAt = record.state === 'retrying' ? record.retryAt : undefined;
  const waits = below.filter(({ join }) => !join).map((group) => waitFor(group, now));
  const count = attempts.length > 1 ? `${attempts.length} attempts` : undefined;
  const [step] = (record.state === 'done' && record.failedSteps) || [];
  const note = step ? `${nameOfStep(step)} failed` : count;
  return {
    spans: spansOf(attempts, { now, queuedAt, retryAt, waits }),
    retryAt,
    note: record.state === 'dead_lettered' ? attempts.at(-1)?.error : note,
    usage: record.usage,
  };
}

const waitingFor = (groups: readonly SwarmGroup[], now: number): Span[] =>
  groups.map((group) => ({ kind: 'waiting', ...waitFor(group, now) }));

function ofRoot({ below }: OutlineRow, { swarm, now, withInput }: RowContext): RowContent {
  const { root, first, state, startedAt, usage } = swarm;
  const name = first.about.workflow?.name ?? swarmName(first, withInput);
  const look =
    state === 'running' ? TASK_LOOKS.waiting : TASK_LOOKS[state === 'canceled' ? state : 'done'];
  if (!root) {
    const planning: Span[] =
      startedAt < first.openedAt
        ? [{ kind: 'succeeded', from: startedAt, to: first.openedAt }]
        : [];
    // The outcome of the swarm's root is unknown, because it has no task record: either a plain n8n execution started
    // the swarm, or the record has expired.
    const ended = {
      ...TASK_LOOKS.unknown,
      label: rootOf(first) ? 'Expired' : 'Fanned out',
      icon: 'swarm',
    } as const;
    return {
      name,
      usage,
      look: look.tone === 'done' ? ended : look,
      spans: [...planning, ...waitingFor(below, now)],
    };
  }
  const own = root.record.state ?? 'unknown';
  const task = ofTask(root, below, now);
  return {
    ...task,
    ...{ name, usage, href: taskLink(root) },
    look: own === 'done' || (own === 'running' && state === 'running') ? look : TASK_LOOKS[own],
    spans: [
      ...waitingFor(
        below.filter(({ join }) => join),
        now,
      ),
      ...task.spans,
    ],
  };
}

const CLOSED_LOOKS = {
  all: { ...SWARM_LOOKS.done, label: 'Finished' },
  enough: SWARM_LOOKS.done,
  hopeless: SWARM_LOOKS.failed,
  deadline: { ...SWARM_LOOKS.timed_out, label: 'Timed out' },
  canceled: SWARM_LOOKS.canceled,
};

function ofGroup({ group, index }: OutlineRow, { swarm, now }: RowContext): RowContent {
  const { node } = group.about;
  return {
    name: `Group ${index + 1}${node ? `: ${node}` : ''}`,
    look: group.closedBy ? CLOSED_LOOKS[group.closedBy] : TASK_LOOKS.waiting,
    spans: waitingFor([group], now),
    usage: usageOfGroup(swarm.tree, group),
  };
}

const END_SPANS = {
  done: 'succeeded',
  dead_lettered: 'failed',
  unpublished: 'failed',
  canceled: 'canceled',
} as const;

function ofChild(
  { group, index, below }: OutlineRow,
  { swarm, now, withInput }: RowContext,
): RowContent {
  const child = swarm.tree.child(group, index) as SwarmChild;
  const { tasks, current, completion, isLate } = child;
  const state = group.states[index] ?? 'unknown';
  const spans = waitingFor(
    below.filter(({ join }) => join),
    now,
  );
  let queuedAt: number | undefined = group.openedAt;
  let shown: Partial<RowContent> = {};
  for (const task of tasks) {
    const joined = below.find(({ join }) => join?.key === task.key);
    const own = ofTask(task, below, now, joined?.closedAt ?? queuedAt);
    spans.push(...own.spans);
    if (task === current) shown = own;
    queuedAt = task.record.endedAt ?? own.spans.at(-1)?.to ?? queuedAt;
  }
  if (state === 'queued') spans.push({ kind: 'queued', from: queuedAt ?? now, to: now });
  if (completion && !current?.record.state) {
    const [from, to = 0, attempts = 1] = completion.span ?? [];
    if (from) spans.push({ kind: END_SPANS[completion.end], from, to });
    shown = { note: completion.message ?? (attempts > 1 ? `${attempts} attempts` : undefined) };
  }
  if (completion?.takenFrom) shown = { note: `from execution ${completion.takenFrom.execution}` };
  const isReplayed = completion && completion.end !== state && completion.end !== 'done';
  const notes = [isReplayed && 'replayed', isLate && state !== 'canceled' && 'late', shown.note];
  return {
    name: childName(child, withInput),
    href: childLink(child),
    look: TASK_LOOKS[state],
    spans,
    retryAt: shown.retryAt,
    note: notes.filter(Boolean).join(', '),
    usage: usageOfChild(swarm.tree, child),
  };
}

/**
 * Returns a row for each task that continued a subtask's work. If the subtask used Hand Off, that is the new task. If
 * the subtask fanned out, it is the join task that collects the results.
 */
export function successorsOf(
  { kind, group, index, below }: OutlineRow,
  { swarm, now }: RowContext,
): RowContent[] {
  const tasks = kind === 'child' ? (swarm.tree.child(group, index)?.tasks ?? []) : [];
  return tasks.slice(1).flatMap((task) => {
    const { state } = task.record;
    const name = isJoin(task) ? 'Join' : `Handed off to ${taskFields(task).queue}`;
    return state
      ? { ...ofTask(task, below, now), name, href: taskLink(task), look: TASK_LOOKS[state] }
      : [];
  });
}

function ofSequel({ group }: OutlineRow, { swarm, now }: RowContext): RowContent {
  const { closedAt, continuedAt, isAbandoned } = group;
  const name = group.join ? 'Join' : 'Workflow continues';
  if (closedAt === undefined) {
    return {
      name,
      look: { ...TASK_LOOKS.queued, label: 'Not started' },
      spans: [],
      isPlanned: true,
    };
  }
  const queued: Span[] = [{ kind: 'queued', from: closedAt, to: swarm.endedAt ?? now }];
  const join = swarm.joins.get(group);
  if (join) {
    const state = stateOfJoin(group, join);
    const look = TASK_LOOKS[state];
    if (!join.record.state) return { name, look, spans: isFinished(state) ? [] : queued };
    return {
      ...ofTask(join, swarm.tree.topGroups, now, closedAt),
      name,
      look,
      href: taskLink(join),
    };
  }
  if (isAbandoned) return { name, look: TASK_LOOKS.canceled, spans: [] };
  if (continuedAt === undefined)
    return { name, look: { ...TASK_LOOKS.queued, label: 'Not resumed' }, spans: queued };
  const spans: Span[] = [{ kind: 'succeeded', from: continuedAt, to: continuedAt }];
  return { name, look: { ...TASK_LOOKS.done, label: 'Resumed' }, spans, isEvent: true };
}
