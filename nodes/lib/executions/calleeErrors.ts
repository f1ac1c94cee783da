import type { IExecuteFunctions, INode } from 'n8n-workflow';

import {
  type ExecutionRecord,
  flowContextOf,
  waitingCallerOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import { mainRunsOf } from '../n8nInternals/runData/lastOutput';
import { flowIn } from '../n8nInternals/runData/nodeRuns';
import {
  errorIn,
  isPassedOn,
  itemsOf,
  lenientNodes,
  returnedErrorsIn,
  returnedKeyOf,
  storeReturnedErrors,
  withCauses,
} from '../n8nInternals/runData/ownErrors';
import { beforeSavingSuccess } from '../n8nInternals/runningExecution/execution';
import { nodesOfWorkflow } from '../n8nInternals/runningExecution/workflowNodes';
import { runningExecution } from './runningCalls';

/**
 * Makes a sub-workflow tell its caller which of the returned items are errors of its last node. To the caller they look
 * like data, so a task that ends with the call would be done.
 *
 * The items themselves cannot carry this, because the Code node rejects an item with an unknown property.
 */
export function tellCallerOfErrors(context: IExecuteFunctions): void {
  const flow = flowContextOf(runningExecution(waitingCallerOf(context)) ?? {});
  if (!flow) return;
  beforeSavingSuccess(context, ({ data }) => {
    const errors = returnedErrorsIn(flow);
    for (const { key, error } of returnedItems(data, nodesOfWorkflow(context))) {
      if (error) errors.set(key, error);
      // If this item was the error of an earlier call, this sub-workflow has handled it by passing it through.
      else errors.delete(key);
    }
    storeReturnedErrors(flow, errors);
  });
}

interface ReturnedItem {
  readonly key: object | string;
  readonly error: readonly unknown[] | undefined;
}

function returnedItems(record: ExecutionRecord, nodes: readonly INode[]): ReturnedItem[] {
  const { lastNodeExecuted } = record.resultData;
  const [runs, lenient] = [mainRunsOf(record), lenientNodes(nodes)];
  const node = lenient.find(({ name }) => name === lastNodeExecuted);
  const returned = returnedErrorsIn(flowIn(record));
  const items = runs
    .filter((run) => run.node === lastNodeExecuted)
    .flatMap((run) =>
      itemsOf(run).map((item) => ({ item, error: node && errorIn(item, run, node, returned) })),
    );
  const first = items.find(({ error }) => error);
  const areOwn = node && first?.error && !isPassedOn(first.item, first.error, node, runs, lenient);
  return items.map(({ item, error }) => ({
    key: returnedKeyOf(item),
    error: areOwn && error ? [{ node }, ...withCauses(error, record)] : undefined,
  }));
}
