import type {
  IConnections,
  IExecuteFunctions,
  INodeExecutionData,
  IRun,
  IRunExecutionData,
  ITriggerFunctions,
  IWorkflowBase,
} from 'n8n-workflow';

import type { DeliveryItem, RunEnd, RunHost } from '../../src';
import { endBy, endOf, keptOf, timedOut, timeOf } from './executionEnd';
import { hostExecution } from '../internals/execution';
import { resumeExecution } from '../internals/resume';

/** Runs tasks as executions of n8n: one `emit` is one execution, however many items it has. */
export function n8nRuns(context: ITriggerFunctions): RunHost {
  return {
    // In queue mode workers run the executions, and continue when the main process ends.
    remote: process.env.EXECUTIONS_MODE === 'queue',
    async start(items) {
      const done = context.helpers.createDeferredPromise<IRun>();
      context.emit([toNodeItems(items)], undefined, done);
      try {
        return endOf(await done.promise);
      } catch (error) {
        // The execution could not start, timed out, or was stopped by a person.
        return endBy(error);
      }
    },
    endOf: (execution) => readExecutionEnd(context, execution),
    resume: (waiting) => resumeExecution(context, waiting),
  };
}

/** Items as plain data: n8n's expressions read copies, in which a getter of the engine would be undefined. */
export function toNodeItems(items: readonly DeliveryItem[]): INodeExecutionData[] {
  return items.map((item) => ({ json: { ...item, swarm: { ...item.swarm } } }));
}

/**
 * Reads from n8n's record how an execution ended that had stopped at a Wait node. The record is the only source in
 * every n8n version (docs/design.md#how-an-execution-ends). A missing record also tells the end if n8n
 * deletes only successes, or only failures.
 *
 * @returns undefined when the end cannot be known
 */
async function readExecutionEnd(
  context: ITriggerFunctions,
  execution: string,
): Promise<RunEnd | undefined> {
  const { getRunExecutionData } = hostExecution(context);
  if (!getRunExecutionData) return undefined;
  const record = await getRunExecutionData(execution);
  if (!record) return endOfDeleted(context, execution);
  const { resultData, waitTill, executionData } = record;
  if (resultData.error) {
    const end = endBy(resultData.error);
    return 'error' in end ? { ...end, error: keptOf(end.error, execution) } : end;
  }
  // While an execution runs again after a call or an answer, its record has no date, but still the nodes that are left.
  if (waitTill || executionData?.nodeExecutionStack.length || isBetweenNodes(record)) {
    return { kind: 'waiting', untilMs: timeOf(waitTill) };
  }
  return isCutOff(record) ? timedOut(execution) : { kind: 'succeeded' };
}

/** What n8n deletes is chosen by the workflow's settings, else by its environment, else nothing. */
function endOfDeleted(context: ITriggerFunctions, execution: string): RunEnd | undefined {
  const { saveDataSuccessExecution, saveDataErrorExecution } = context.getWorkflowSettings();
  const isDeleted = (kind: 'SUCCESS' | 'ERROR', chosen = 'DEFAULT') =>
    (chosen === 'DEFAULT' ? process.env[`EXECUTIONS_DATA_SAVE_ON_${kind}`] : chosen) === 'none';
  const successes = isDeleted('SUCCESS', saveDataSuccessExecution);
  if (successes === isDeleted('ERROR', saveDataErrorExecution)) return undefined;
  return successes
    ? { kind: 'succeeded' }
    : endBy(`execution ${execution} failed after a Wait node; n8n does not save errors`);
}

/** With "Save execution progress" a node that waited for several inputs is not yet among those that are left. */
function isBetweenNodes({ resultData, executionData }: IRunExecutionData): boolean {
  const last = resultData.runData[resultData.lastNodeExecuted ?? '']?.at(-1);
  if (!last || Object.keys(executionData?.waitingExecution ?? {}).length === 0) return false;
  return Date.now() - last.startTime - last.executionTime < 10_000;
}

const CONNECTIONS = 'agentSwarmConnections';

/** Stores the connections of the workflow in the record of an execution that n8n may stop at a timeout. */
export function keepConnections(context: IExecuteFunctions): void {
  const { hooks, executionTimeoutTimestamp } = hostExecution(context);
  const workflow = hooks?.workflowData;
  if (!executionTimeoutTimestamp || !workflow || !recordsAllNodes(workflow)) return;
  context.getContext('flow')[CONNECTIONS] = workflow.connections;
}

/** Whether each node that gets items is in the record. A node that returns nothing at all is not. */
const recordsAllNodes = ({ settings, nodes }: IWorkflowBase) =>
  settings?.executionOrder === 'v1' &&
  !nodes.some(({ type, typeVersion }) => type.endsWith('.splitInBatches') && typeVersion === 1);

/**
 * Whether n8n stopped the execution at a timeout. Its record then looks like that of a success, but the node that was
 * running is missing.
 */
function isCutOff({ resultData: { runData }, executionData }: IRunExecutionData): boolean {
  const { contextData, waitingExecution = {} } = executionData ?? {};
  const connections = (contextData?.flow?.[CONNECTIONS] ?? {}) as IConnections;
  /** For each node how many inputs with items it got, without those that it ran with. */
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
  // A node that never gets all its inputs does not run in a success either.
  return Object.keys(left).some((node) => Number(left[node]) > 0 && !(node in waitingExecution));
}
