import {
  type ExecutionStatus,
  type IRun,
  type ITriggerFunctions,
  ManualExecutionCancelledError,
} from 'n8n-workflow';

import { getOrInsert } from '../../../../src/internal';
import { additionalData } from '../access/context';
import { isQueueMode } from '../access/environment';
import { describeMissing, reportMissing } from '../access/report';
import { n8nService } from '../access/services';
import { readStatus } from './callChain';
import { MAX_CALLERS } from './executionRecord';

/* Ends executions as the editor's Stop button does: with the status `canceled`, and without their error workflow. */

interface Row {
  readonly id: string;
  readonly workflowId: string;
  readonly status: ExecutionStatus;
}

interface Services {
  readonly find: (where: object) => Promise<Row[]>;
  readonly stop: (execution: Row) => Promise<unknown>;
}

const UNFINISHED = ['new', 'running', 'waiting'];

/**
 * Stops an execution, and then its sub-workflows, which n8n would leave running. Only works in the main process.
 *
 * @returns false if the execution had ended by itself
 */
export async function stopExecution(context: ITriggerFunctions, id: string): Promise<boolean> {
  const services = servicesOf(context);
  const [execution] = await services.find({ id });
  const isStopped = execution !== undefined && (await stopOne(services, execution));
  const unfinished = await services.find(
    UNFINISHED.map((status) => ({ status, mode: 'integrated' })),
  );
  const ids = new Set(unfinished.map((one) => one.id));
  for (const known of callers.keys()) if (!ids.has(known)) callers.delete(known);
  // A sub-workflow has a higher ID than its caller, which must be stopped first or would see it fail.
  const later = unfinished
    .filter((one) => Number(one.id) > Number(id))
    .sort((one, other) => Number(one.id) - Number(other.id));
  for (const one of later) {
    const chain = await getOrInsert(callers, one.id, () => readCallers(context, one.id)).catch(
      (error: unknown) => {
        callers.delete(one.id);
        throw error;
      },
    );
    if (chain.includes(id)) await stopOne(services, one);
  }
  return isStopped;
}

/** Caches the callers of each unfinished sub-workflow, because reading one loads a whole execution. */
const callers = new Map<string, Promise<string[]>>();

async function readCallers(context: ITriggerFunctions, id: string): Promise<string[]> {
  const chain: string[] = [];
  while (chain.length < MAX_CALLERS) {
    const record = await additionalData(context).getRunExecutionData?.(chain.at(-1) ?? id);
    if (!record?.parentExecution) break;
    chain.push(record.parentExecution.executionId);
  }
  return chain;
}

function servicesOf(context: ITriggerFunctions): Services {
  const repository = n8nService<{ find(options: object): Promise<Row[]> }>('ExecutionRepository');
  const service = n8nService<{ stop(id: string, workflowIds: string[]): Promise<unknown> }>(
    'ExecutionService',
  );
  const [find, stop] = [repository?.find?.bind(repository), service?.stop?.bind(service)];
  if (!find || !stop) {
    reportMissing(context, 'execution_stop');
    throw new Error(describeMissing('execution_stop'));
  }
  return {
    find: (where) => find({ where, select: ['id', 'workflowId', 'status'] }),
    stop: ({ id, workflowId }) => stop(id, [workflowId]),
  };
}

async function stopOne({ stop }: Services, execution: Row): Promise<boolean> {
  const { id, status } = execution;
  if (status === 'success' || status === 'error' || status === 'crashed') return false;
  if (status !== 'canceled') {
    await stop(execution).catch(async (error: unknown) => {
      if (UNFINISHED.includes((await readStatus(id)) ?? status)) throw error;
    });
  }
  // A worker does not report an execution that it canceled itself, so this process would wait for it forever.
  n8nService<{ stopExecution(id: string, error: Error): void }>(
    'ActiveExecutions',
  )?.stopExecution?.(id, new ManualExecutionCancelledError(id));
  if (isQueueMode()) await stopJob(id);
  return true;
}

interface Scaling {
  findJobsByStatus(
    statuses: string[],
  ): Promise<{ readonly data: { readonly executionId: string } }[]>;
  stopJob(job: object): Promise<unknown>;
}

/** n8n itself reaches the worker only if this process enqueued the job: not after a restart, or a resume elsewhere. */
async function stopJob(id: string): Promise<void> {
  const scaling = n8nService<Scaling>('ScalingService');
  const jobs = await scaling?.findJobsByStatus?.(['active', 'waiting']);
  const job = jobs?.find(({ data }) => data.executionId === id);
  if (job) await scaling?.stopJob?.(job);
}

/**
 * Turns a failure of this execution into a cancellation if `isStopped`, before n8n saves it and starts the error
 * workflow. See `lateFailure.ts` for why a handler can do that.
 */
export function cancelInsteadOfFailing(context: object, isStopped: () => Promise<boolean>): void {
  additionalData(context).hooks?.handlers?.workflowExecuteAfter?.unshift(async (run: IRun) => {
    if (!run.data.resultData.error || !(await isStopped())) return;
    run.status = 'canceled';
    delete run.data.resultData.error;
  });
}
