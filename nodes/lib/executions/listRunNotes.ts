import type { INode } from 'n8n-workflow';

/* Every n8n process loads this file at startup, so it must not import the engine. */

/** An entry in the log of a list, which the execution has to update when it ends. */
export interface ListRunNote {
  readonly list: string;
  readonly run: string;
  /** Whether the execution is a sub-workflow, whose caller has yet to use the results when it succeeds. */
  readonly isCalled: boolean;
  /** What it takes to read the credential of the Run in Parallel node again: its ID, never its data. */
  readonly node: Pick<INode, 'name' | 'type' | 'typeVersion' | 'credentials'>;
}

/** The name of the notes in the flow context, which n8n saves with the execution. They are keyed by run. */
export const LIST_RUNS = 'agentSwarmListRuns';

export const listRunsIn = (flow: Readonly<Record<string, unknown>> = {}): ListRunNote[] =>
  Object.values((flow[LIST_RUNS] ?? {}) as Record<string, ListRunNote>);
