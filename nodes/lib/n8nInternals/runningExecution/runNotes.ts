import type { IExecuteData, IExecuteFunctions } from 'n8n-workflow';

import { perObject } from '../../../../src/internal';

/*
 * Lets a node run note what it must not repeat. The notes are on its stack entry, which n8n uses again for Retry On Fail
 * and saves if the node fails. Each try has a new context.
 */

type Entry = IExecuteData & { agentSwarmNotes?: Record<string, object> };

const countsOf = perObject(() => new Map<string, number>());

/** Returns the note for the next occurrence of `subject` in this try. It is empty unless an earlier try has filled it. */
export function nextNote<T extends object>(
  context: IExecuteFunctions,
  subject: string,
): Partial<T> {
  const entry: Entry | undefined = context.getExecuteData?.();
  // An older agent runs all its tool calls within its own entry, so a second call would be mistaken for a second try.
  if (entry?.node.name !== context.getNode().name) return {};
  const counts = countsOf(context);
  const count = (counts.get(subject) ?? 0) + 1;
  counts.set(subject, count);
  return ((entry.agentSwarmNotes ??= {})[`${count} ${subject}`] ??= {});
}

/** Returns the notes of the running node, for a later attempt of the task. */
export const runNotesOf = (context: IExecuteFunctions): Entry['agentSwarmNotes'] =>
  (context.getExecuteData() as Entry).agentSwarmNotes;

export function restoreRunNotes(context: IExecuteFunctions, notes: Entry['agentSwarmNotes']): void {
  (context.getExecuteData() as Entry).agentSwarmNotes ??= notes;
}
