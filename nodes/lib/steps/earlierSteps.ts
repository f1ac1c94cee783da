import type { IExecuteFunctions } from 'n8n-workflow';

import {
  attemptsSince,
  currentTime,
  decryptJournal,
  type EarlierAttempt,
  type Gap,
  type JournalContent,
  type LiveToken,
  type PastAttempts,
  type StartReason,
  StepTree,
} from '../../../src/internal';
import { deliveryOf, liveTokenOf, liveTokensIn, startTasksOf } from '../executions/deliveryFinder';
import { digestsIn } from '../executions/runDigests';
import { safely } from '../n8nInternals/access/safely';
import { canLookUpExecutions } from '../n8nInternals/checks';
import { callerIn, flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { readEndedExecution } from '../n8nInternals/otherExecutions/savedExecution';
import { flowIn } from '../n8nInternals/runData/nodeRuns';
import { addSavedSteps, type SavedAttempt } from './savedSteps';
import type { StepWorkflow } from './stepWorkflow';

/* Finds the steps of a task's earlier attempts: in its journal, and where that falls short, in n8n's saved execution. */

export interface EarlierSteps {
  readonly steps: StepTree;
  /** The execution that has run them, its fencing token, and a digest of its task. */
  readonly execution: string;
  readonly fence: number;
  readonly content: string | undefined;
  /** How that attempt has ended, and the attempts since. */
  readonly previous: EarlierAttempt;
  readonly since: readonly EarlierAttempt[];
}

export interface Findings {
  /** A reason if there are none. */
  readonly found: EarlierSteps | StartReason;
  /** Why steps may be unknown. */
  readonly gap: Gap | undefined;
}

export interface Past extends PastAttempts {
  readonly token: LiveToken;
  /** Undefined if the journal is missing or unreadable. */
  readonly content: JournalContent | undefined;
  /** The attempts since the task was sent, as far as they are known. */
  readonly all: readonly EarlierAttempt[];
}

export function readPast(past: PastAttempts, token: LiveToken, secret: string): Past {
  const { stored, attempts } = past;
  const content = stored && decryptJournal(stored, token, secret);
  return { ...past, token, content, all: [...(stored?.attempts ?? []), ...attempts] };
}

export async function findEarlierSteps(
  context: IExecuteFunctions,
  past: Past,
  workflow: StepWorkflow,
): Promise<Findings> {
  const { stored, content, all } = past;
  const journaled = stepsInJournal(past);
  const latest = all.findLast(({ execution }) => execution !== undefined);
  const writer = all.findLast(({ execution }) => execution === content?.head.execution);
  const waits = journaled?.steps.get(journaled.steps.last)?.state === 'waiting';
  const isUnfollowed = waits && !workflow.rules.follows;
  const gap = stored && !content ? 'unreadable' : past.isLost ? 'missing' : stored?.gap;
  // Under Last Write, an attempt that is not the journal's writer has made no write that the journal lacks.
  const isAuthority = !gap && content?.head.rule === 'last_write';
  const candidates = new Set(isAuthority ? [writer] : [latest, writer]);

  let problem: StartReason | undefined;
  for (const previous of candidates) {
    if (previous?.execution === undefined) continue;
    // The journal has every write of an attempt that was cut off, and the record of its execution has no more.
    const isComplete = previous.cutOffBy ? !isUnfollowed : previous === writer && content?.isClosed;
    if (isComplete && !gap) return { found: journaled ?? previous.cutOffBy ?? 'no_record', gap };
    const saved = await readSavedAttempt(context, past.token, previous);
    if (typeof saved === 'string') {
      problem ??= saved;
      continue;
    }
    const steps = journaled?.fence === saved.fence ? journaled.steps : new StepTree();
    addSavedSteps(steps, saved, workflow);
    const since = all.slice(all.indexOf(previous));
    // If a worker is killed, n8n saves its execution as failed but without its node runs. Ignore such a record.
    if (!saved.hasRuns || steps.size === 0) continue;
    // After a crash that follows a wait, the record can still be that of the wait, and only the journal shows the crash.
    const isCutOff = steps.get(steps.last)?.state === 'started' && !saved.record.resultData.error;
    const { cutOffBy = isCutOff ? 'crash' : undefined } = previous;
    return { found: { ...saved, steps, previous: { ...previous, cutOffBy }, since }, gap };
  }
  if (!journaled) return { found: problem ?? 'no_record', gap: gap ?? 'missing' };
  const { cutOffBy = content?.isClosed || waits ? undefined : 'crash' } = journaled.previous;
  const previous = { ...journaled.previous, cutOffBy };
  return {
    found: { ...journaled, previous },
    gap: gap ?? (isUnfollowed ? 'not_followed' : undefined),
  };
}

function stepsInJournal({ stored, content, all }: Past): EarlierSteps | undefined {
  if (!stored || !content || (stored.gap && content.steps.size === 0)) return undefined;
  const { execution, content: digest } = content.head;
  const since = attemptsSince(all, stored.writer);
  const leasedAt = Math.floor(stored.writer / 1000);
  // An attempt has no entry if its process gave the lease back, as at a shutdown.
  const previous = since.findLast((attempt) => attempt.leasedAt === leasedAt) ?? {
    ageMs: currentTime() - leasedAt,
    cutOffBy: 'crash',
  };
  return {
    steps: content.steps,
    execution,
    fence: stored.writer,
    content: digest,
    previous,
    since,
  };
}

async function readSavedAttempt(
  context: IExecuteFunctions,
  own: LiveToken,
  { execution, cutOffBy, leasedAt = own.since ?? Infinity }: EarlierAttempt,
): Promise<
  | (SavedAttempt & Pick<EarlierSteps, 'fence' | 'content'> & { readonly hasRuns: boolean })
  | StartReason
> {
  if (execution === undefined) return 'no_record';
  if (!canLookUpExecutions(context)) return 'missing_internal';
  const record = await readEndedExecution(context, execution, !cutOffBy).catch(() => undefined);
  if (!record?.resultData?.runData) return 'no_record';
  const items = startTasksOf(callerIn('', record));
  // n8n overwrites the record of a killed worker's execution with one that lacks even the start items.
  if (items.length === 0) return 'no_record';
  const delivery = deliveryOf(items[0]?.json) ?? '';
  const token = safely(() => liveTokenOf(delivery));
  if (!token) return 'other_task';
  if (liveTokensIn(items).length > 1) return 'batch';
  // An execution ID proves nothing: another installation, or a restored database, uses the same IDs. A fencing token is
  // a time in microseconds.
  const isOwn =
    token.queueId === own.queueId &&
    token.key === own.key &&
    token.fence >= 1000 * leasedAt &&
    token.fence < own.fence;
  if (!isOwn) return 'other_task';
  const [digests, current] = [digestsIn(flowIn(record)), digestsIn(flowContextOf(context))];
  if (!digests) return 'no_record';
  const isUnchanged = digests.workflow === current?.workflow;
  const hasRuns = Object.keys(record.resultData.runData).length > 1;
  return {
    record,
    execution,
    delivery,
    isUnchanged,
    hasRuns,
    fence: token.fence,
    content: digests.content,
  };
}
