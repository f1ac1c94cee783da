import { counted } from '../../base/core/format';
import type { TaskName } from '../../base/domain/task';
import { describeGap, type ReplayStart } from '../../base/failures/startingPoint';
import type { RedisClient } from '../../base/redis/client';
import type { TaskView } from '../../engine/tasks/lookup/getTask';
import { shownState } from '../../engine/tasks/lookup/replayed';
import { earlierAttemptsIn } from '../../engine/tasks/records/historyEntries';
import { type JournalFacts, readJournalFacts } from '../../engine/tasks/steps/storage';
import {
  attemptsSince,
  defaultReplayStart,
  type FinishedNode,
} from '../../engine/tasks/steps/summary';

/** What the dashboard and the CLI show of a task's journal. */
export interface KeptSteps {
  readonly nodes: readonly FinishedNode[];
  /** How many more nodes there are. */
  readonly omitted: number;
  /** Says whether the next attempt or a replay keeps these steps. */
  readonly outlook: string;
  /** Says why finished steps may repeat nevertheless. */
  readonly warning: string | undefined;
}

export interface DeadLetterSteps extends KeptSteps {
  readonly byDefault: ReplayStart;
}

/** When a finished run after the last write is kept. */
export const AFTER_INTERRUPTION = 'after an outage, a limit or a crash';

const ENDED_ITSELF = 'because the workflow ended the attempt itself and may have undone its writes';

/** Reads the kept steps of a retrying or dead-lettered task. Returns undefined in other states, or without a journal. */
export async function readKeptSteps(
  redis: RedisClient,
  view: Pick<TaskView, 'task' | 'record' | 'report'>,
): Promise<KeptSteps | undefined> {
  const { task, record } = view;
  // Without this field, a journal under the task's key is that of an earlier task.
  if (record.journalKey === undefined) return undefined;
  if (shownState(view) === 'dead_lettered' && record.deadLetterId !== undefined)
    return await readDeadLetterSteps(redis, task, record.deadLetterId);
  if (record.state !== 'retrying') return undefined;
  const facts = await readJournalFacts(redis, task);
  return keptStepsIn(facts, outlookOfRetry(facts, record.history));
}

/** Returns undefined unless the journal is that of this dead letter. The task's record may have expired. */
export async function readDeadLetterSteps(
  redis: RedisClient,
  task: TaskName,
  deadId: string,
): Promise<DeadLetterSteps | undefined> {
  const facts = await readJournalFacts(redis, task);
  if (facts.deadId !== deadId) return undefined;
  // `facts.replay` can be the choice of a replay that has failed, which the next replay overwrites.
  const byDefault = defaultReplayStart(facts.summary, facts.attempts);
  return { ...keptStepsIn(facts, outlookOfReplay(facts, byDefault)), byDefault };
}

function keptStepsIn({ summary, gap }: JournalFacts, outlook: string): KeptSteps {
  const cause = summary ? gap : 'missing';
  return {
    nodes: summary?.nodes ?? [],
    omitted: summary?.omitted ?? 0,
    outlook,
    warning: cause && `Finished steps may repeat, because ${describeGap(cause)}.`,
  };
}

function outlookOfRetry(
  { summary, gap, writer, replay }: JournalFacts,
  history: string | undefined,
): string {
  if (!summary) return 'The next attempt may start over.';
  if (replay === 'start_over') return 'The next attempt starts over, because of its replay.';
  const isAsked = attemptsSince(earlierAttemptsIn(history), writer).some(({ asked }) => asked);
  if (!replay && (isAsked || summary.hasStopped))
    return `The next attempt starts over, ${ENDED_ITSELF}.`;
  if (!replay && summary.rule !== 'last_write')
    return 'The next attempt keeps these steps only after an outage or a limit, because Retry From is Failed Node.';
  return gap
    ? "The next attempt continues as far as the journal or n8n's saved execution has its steps."
    : 'The next attempt continues, and repeats no finished write.';
}

function outlookOfReplay({ summary }: JournalFacts, byDefault: ReplayStart): string {
  if (byDefault === 'continue') return 'By default, a replay continues.';
  const cause =
    summary?.rule === 'last_write' ? ENDED_ITSELF : 'because Retry From was not Last Write';
  return `By default, a replay starts over, ${cause}. It keeps these steps only if you choose to continue.`;
}

/** Names a node, with its sub-workflow. */
export const nameOfNode = ({ node, workflow }: FinishedNode): string =>
  workflow === undefined ? `"${node}"` : `"${node}" in "${workflow}"`;

/**
 * Counts what a node keeps: `always` whenever its task continues, and `later` only `AFTER_INTERRUPTION`. Either is empty
 * if there is nothing.
 */
export function countKept(node: FinishedNode): { always: string; later: string } {
  const some = (count: number, noun: string) => (count > 0 ? counted(count, noun) : []);
  const both = (runs: number, items: number) =>
    [some(runs, 'run'), some(items, 'item')].flat().join(' and ');
  // The finished items of a read come after the last write, like its later runs.
  const fixedItems = node.isWrite ? node.items : 0;
  return {
    always: both(node.fixed, fixedItems),
    later: both(node.runs - node.fixed, node.items - fixedItems),
  };
}
