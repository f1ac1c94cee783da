import type { IExecuteFunctions, IRunExecutionData, ITaskData } from 'n8n-workflow';

import { hasEnded, recordOf, runsIn } from '../runData/nodeRuns';
import { observeRuns } from '../runningExecution/execution';

/* Gives the record of an execution what a kept node would have left there, apart from its output. */

export interface RunTimes {
  /** When the run started, as Unix time in ms. */
  readonly at: number;
  readonly ms?: number | undefined;
}

/**
 * Returns a function that sets the times which n8n records for the node that is running, or leaves them if called
 * without any. Report Usage and the list of failed steps find a run by the time of its requests.
 */
export function backdateRuns(context: object): (node: string, times?: RunTimes) => void {
  let next: { readonly node: string; readonly times: RunTimes | undefined } | undefined;
  observeRuns(context, 'nodeExecuteAfter', (node, { startTime, executionIndex }) => {
    const [times, record] = [next?.node === node && next.times, recordOf(context)];
    if (!times || !record) return;
    next = undefined;
    // n8n copies the run of a tool into the one that the agent has reserved.
    const run = runsIn(record, node).findLast(
      (each) => each?.startTime === startTime && each.executionIndex === executionIndex,
    );
    Object.assign(run ?? {}, { startTime: times.at, executionTime: times.ms ?? 0 });
  });
  return (node, times) => (next = { node, times });
}

export type ToolRuns = Record<string, ITaskData[]>;

/** Returns the calls that an older agent has made within its run. @param isDuring tests a Unix time in ms */
export function toolRunsDuring(
  { resultData }: IRunExecutionData,
  isDuring: (time: number) => boolean,
): ToolRuns {
  const all = Object.entries(resultData.runData).map(([node, runs]): [string, ITaskData[]] => [
    node,
    runs.filter((run) => hasEnded(run) && run.inputOverride?.ai_tool && isDuring(run.startTime)),
  ]);
  return Object.fromEntries(all.filter(([, runs]) => runs.length > 0));
}

export function addToolRuns({ resultData }: IRunExecutionData, all: ToolRuns): void {
  for (const [node, runs] of Object.entries(all)) (resultData.runData[node] ??= []).push(...runs);
}

/** This is `$execution.customData`. */
export const customDataIn = ({
  resultData,
}: IRunExecutionData): Record<string, string> | undefined =>
  resultData.metadata && { ...resultData.metadata };

export function addCustomData(
  { resultData }: IRunExecutionData,
  data: Record<string, string>,
): void {
  resultData.metadata = { ...resultData.metadata, ...data };
}

/** Whether the running node has suspended its execution, or waits for a sub-workflow that has suspended itself. */
export const isSuspending = (context: Pick<IExecuteFunctions, 'getNode'>): boolean =>
  Boolean(recordOf(context)?.waitTill);
