import { setTimeout } from 'node:timers/promises';

import type {
  IConnections,
  IExecuteFunctions,
  IRunExecutionData,
  ITriggerFunctions,
  IWorkflowBase,
} from 'n8n-workflow';

import type { WaitingExecution } from '../../../../src/internal';
import { additionalData } from '../access/context';
import { n8nSetting } from '../access/environment';
import { reportMissing } from '../access/report';
import {
  executionDeadline,
  runningWorkflow,
  workflowSettings,
} from '../runningExecution/execution';
import { glanceAt, readRow, readStatus } from './callChain';
import { type Caller, callerIn, isRecordOf, MAX_CALLERS } from './executionRecord';

/** The state of an execution that was suspended at a Wait node, as read from n8n's database. */
export type SavedExecution =
  /** `record` is undefined if n8n is configured not to save executions with this outcome. */
  { readonly record?: IRunExecutionData } & (
    | { readonly kind: 'succeeded' | 'timed_out' | 'unknown' }
    /** `error` is undefined when n8n does not save failed executions. */
    | { readonly kind: 'failed'; readonly error: unknown }
    | { readonly kind: 'waiting'; readonly waitTill: Date | undefined }
  );

/**
 * Reads the state of an execution that was suspended at a Wait node. Its saved record is the only source that works in
 * every n8n version (docs/development/design.md#how-an-execution-ends). If n8n deletes only successful executions, or
 * only failed ones, a missing record also reveals the outcome.
 */
export async function readSavedExecution(
  context: ITriggerFunctions,
  execution: string,
): Promise<SavedExecution> {
  const { getRunExecutionData } = additionalData(context);
  if (!getRunExecutionData) return { kind: 'unknown' };
  const row = await readRow(execution);
  if (row.status === 'waiting' && row.waitTill) return { kind: 'waiting', waitTill: row.waitTill };
  const record = await getRunExecutionData(execution);
  if (!record) return endOfDeleted(context);
  const { resultData, waitTill, executionData } = record;
  if (resultData?.error) return { kind: 'failed', error: resultData.error, record };
  if (!resultData?.runData) {
    reportMissing(context, 'execution_lookup');
    return { kind: 'unknown' };
  }
  // While a resumed execution is running, its record has no `waitTill`, but still has pending nodes on the stack.
  if (waitTill || executionData?.nodeExecutionStack.length || isBetweenNodes(record)) {
    return { kind: 'waiting', waitTill };
  }
  return { kind: isCutOff(record) ? 'timed_out' : 'succeeded', record };
}

/**
 * Returns the errors, if any, that ended a suspended execution or its parent executions.
 *
 * @returns undefined unless the execution is known to be of this n8n installation
 */
export async function errorsOfWaiting(
  context: ITriggerFunctions,
  waiting: WaitingExecution,
): Promise<unknown[] | undefined> {
  const glance = await glanceAt(waiting);
  if (glance) return glance === 'unchanged' ? [] : undefined;
  const { getRunExecutionData } = additionalData(context);
  let record = await getRunExecutionData?.(waiting.execution);
  if (!record || !isRecordOf(record, waiting)) return undefined;
  const errors: unknown[] = [];
  for (let depth = 0; record && depth <= MAX_CALLERS; depth += 1) {
    if (record.resultData.error) errors.push(record.resultData.error);
    const caller: IRunExecutionData['parentExecution'] = record.parentExecution;
    if (!caller || caller.shouldResume === false) break;
    record = await getRunExecutionData?.(caller.executionId);
  }
  return errors;
}

/** Reads the start items and flow context of a saved execution. Returns undefined if n8n has no record of it. */
export async function readCaller(
  context: ITriggerFunctions,
  execution: string,
): Promise<Caller | undefined> {
  const record = await additionalData(context).getRunExecutionData?.(execution);
  return record && callerIn(execution, record);
}

/** A task that a node has postponed can start again before its execution has ended. */
const END_WAIT_MS = 15_000;

/**
 * Reads the record of an execution that has ended. Returns undefined if n8n does not keep it.
 *
 * @param isEnding whether the execution is about to end, if it still runs
 */
export async function readEndedExecution(
  context: IExecuteFunctions,
  execution: string,
  isEnding: boolean,
): Promise<IRunExecutionData | undefined> {
  const giveUpAt = performance.now() + (isEnding ? END_WAIT_MS : 0);
  while ((await readStatus(execution)) === 'running' && performance.now() < giveUpAt)
    await setTimeout(250);
  const record = await additionalData(context).getRunExecutionData?.(execution);
  // In queue mode, a record and its files are deleted only some time after they were saved.
  const isDeleted = deletedExecutions(context)[record?.resultData.error ? 'errors' : 'successes'];
  return isDeleted ? undefined : record;
}

/**
 * Returns whether n8n deletes successful and failed executions. The workflow's settings override n8n's environment
 * variables; by default nothing is deleted.
 */
export function deletedExecutions(
  context: Parameters<typeof workflowSettings>[0],
): Record<'successes' | 'errors', boolean> {
  const { saveDataSuccessExecution, saveDataErrorExecution } = workflowSettings(context);
  const isDeleted = (kind: 'SUCCESS' | 'ERROR', chosen = 'DEFAULT') =>
    (chosen === 'DEFAULT' ? n8nSetting(`EXECUTIONS_DATA_SAVE_ON_${kind}`) : chosen) === 'none';
  return {
    successes: isDeleted('SUCCESS', saveDataSuccessExecution),
    errors: isDeleted('ERROR', saveDataErrorExecution),
  };
}

function endOfDeleted(context: ITriggerFunctions): SavedExecution {
  const { successes, errors } = deletedExecutions(context);
  if (successes === errors) return { kind: 'unknown' };
  return successes ? { kind: 'succeeded' } : { kind: 'failed', error: undefined };
}

/**
 * Returns whether the record is probably a snapshot that n8n's "Save execution progress" took between two nodes. Such a
 * record can look finished: its stack of pending nodes is empty if the next node is still waiting for several inputs.
 */
function isBetweenNodes({ resultData, executionData }: IRunExecutionData): boolean {
  const last = resultData.runData[resultData.lastNodeExecuted ?? '']?.at(-1);
  if (!last || Object.keys(executionData?.waitingExecution ?? {}).length === 0) return false;
  return Date.now() - last.startTime - last.executionTime < 10_000;
}

const CONNECTIONS = 'agentSwarmConnections';

/**
 * Stores the workflow's connections in the execution record if the workflow has a timeout, so that `isCutOff` can later
 * detect a timed-out execution.
 */
export function keepConnections(context: IExecuteFunctions): void {
  const workflow = runningWorkflow(context);
  if (!executionDeadline(context) || !workflow || !recordsAllNodes(workflow)) return;
  context.getContext('flow')[CONNECTIONS] = workflow.connections;
}

/**
 * Returns whether every node that receives items is guaranteed to appear in the execution record. n8n omits a node that
 * returns no output at all, as version 1 of Split In Batches can.
 */
const recordsAllNodes = ({ settings, nodes }: IWorkflowBase) =>
  settings?.executionOrder === 'v1' &&
  // eslint-disable-next-line no-restricted-properties -- Split In Batches is a node of n8n.
  !nodes.some(({ type, typeVersion }) => type.endsWith('.splitInBatches') && typeVersion === 1);

/**
 * Returns whether n8n stopped the execution at its timeout. The record of such an execution looks successful, except
 * that the interrupted node has no run.
 */
function isCutOff({ resultData: { runData }, executionData }: IRunExecutionData): boolean {
  const { contextData, waitingExecution = {} } = executionData ?? {};
  const connections = (contextData?.flow?.[CONNECTIONS] ?? {}) as IConnections;
  /** For each node, the number of non-empty inputs that were delivered to it but not processed. */
  const left: Record<string, number> = {};
  const add = (node: string, inputs: number) => (left[node] = (left[node] ?? 0) + inputs);
  for (const [name, runs] of Object.entries(runData)) {
    for (const { data, source } of runs) {
      add(name, -source.filter(Boolean).length);
      data?.main?.forEach((items, output) => {
        if (items?.length) connections[name]?.main?.[output]?.forEach(({ node }) => add(node, 1));
      });
    }
  }
  // Look for a node that was sent items but never ran on them. Ignore multi-input nodes, such as Merge, that are
  // waiting for another input: a successful execution can leave those waiting too.
  return Object.keys(left).some((node) => Number(left[node]) > 0 && !(node in waitingExecution));
}
