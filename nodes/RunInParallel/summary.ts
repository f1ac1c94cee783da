import type { IExecuteFunctions } from 'n8n-workflow';

import {
  figure,
  findBudgetWait,
  formatCost,
  nameOfStep,
  sumUsage,
  wordingOfBudgetWait,
} from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { hintOnce } from '../lib/forms/hints';
import { outputsRows } from '../lib/forms/parallelOutput';
import type { EndedGroup } from './collect';
import type { ChildVerdict } from './verdict';

const MAX_NAMES = 3;

/** Shows above the node's output what became of its tasks, such as "293 done, 7 failed, $0.36". */
export function showSummary(context: IExecuteFunctions, groups: readonly EndedGroup[]): void {
  if (groups.length === 0) return;
  const children = groups.flatMap((group) => group.children);
  const count = (kind: ChildVerdict['kind']) =>
    children.filter(({ verdict }) => verdict.kind === kind).length;
  // A task that is done, but has no result, is counted apart: the dashboard shows it as done, and not as failed.
  const empty = children.flatMap(({ json, verdict }) =>
    json.state === 'done' && verdict.kind === 'failed' ? verdict : [],
  );
  const [failed, usage] = [count('failed'), sumUsage(groups.map((group) => group.usage))];
  const counts = [
    [failed - empty.length, 'failed'],
    [empty.length, 'without a result'],
    [count('unneeded'), 'not needed'],
  ] as const;
  const steps = children.flatMap(({ json, verdict }) =>
    verdict.kind === 'done' && json.failed_steps ? [json.failed_steps] : [],
  );
  const withoutItems = children.filter(
    ({ json, verdict }) => verdict.kind === 'done' && json.result === undefined,
  );
  const notes = [
    ...(withoutItems.length > 0 ? [`${figure(withoutItems.length)} with no items`] : []),
    ...(steps.length > 0 ? [`${figure(steps.length)} with failed steps`] : []),
  ];
  const summary = [
    `${figure(count('done'))} done${notes.length > 0 ? ` (${notes.join(', ')})` : ''}`,
    ...counts.flatMap(([tasks, label]) => (tasks > 0 ? `${figure(tasks)} ${label}` : [])),
    ...(usage ? [formatCost(usage)] : []),
  ];
  hintOnce(context, summary.join(', '), failed + steps.length > 0 ? 'warning' : 'info');
  const hasRows = outputsRows(context.getNode());
  const see = (field: string) =>
    hasRows ? 'to see which, open the dashboard or set Output to Reports' : `see ${field}`;
  if (steps.length > 0) {
    const names = [...new Set(steps.flat().map(nameOfStep))];
    const shown = `${names.slice(0, MAX_NAMES).join(', ')}${names.length > MAX_NAMES ? ' and others' : ''}`;
    const message = `Results may be incomplete, because ${shown} failed: ${see('failed_steps')}.`;
    hintOnce(context, message, 'warning');
  }
  const omitted = children.flatMap(({ json }) => json.result_omitted ?? []);
  if (omitted[0]) {
    const message = `${omitted.length} of ${children.length} results are missing or incomplete: ${see('result_omitted')}. ${omitted[0].message}`;
    hintOnce(context, message, 'warning');
  } else if (empty[0]) {
    hintOnce(context, empty[0].message);
  }
}

/** Warns if a budget has kept the tasks' LLM requests from running in parallel. */
export async function showBudgetWait(
  context: IExecuteFunctions,
  groups: readonly EndedGroup[],
): Promise<void> {
  const [group] = groups;
  if (!group) return;
  const withRedis = await requireRedis(context);
  const wait = await withRedis((redis) => findBudgetWait(redis, group.id)).catch(() => undefined);
  if (!wait) return;
  const { text, detail, hint } = wordingOfBudgetWait(wait);
  hintOnce(context, `${text} ${detail} ${hint}`, 'warning');
}
