import type { IExecuteFunctions } from 'n8n-workflow';

import {
  continueNumbering,
  type DeliveryItem,
  describeStart,
  type LiveToken,
  startAttempt,
  type WithRedis,
} from '../../src/internal';
import { deliveryOf, liveTokensIn } from '../lib/executions/deliveryFinder';
import { digestsIn } from '../lib/executions/runDigests';
import { hintOnce } from '../lib/forms/hints';
import { inheritRequests } from '../lib/metering/reports/bookedRequests';
import { canLookUpExecutions } from '../lib/n8nInternals/checks';
import {
  callerIn,
  type ExecutionRecord,
  flowContextOf,
} from '../lib/n8nInternals/otherExecutions/executionRecord';
import { readEndedExecution } from '../lib/n8nInternals/otherExecutions/savedExecution';
import { canRestore, restore } from '../lib/n8nInternals/resuming/restore';
import { flowIn, graphOf } from '../lib/n8nInternals/runData/nodeRuns';
import { rewindPreviousRun } from './previousRun';

/**
 * Makes a later attempt of a task continue at the node that failed, if `chooseStartingPoint` allows it. Either way, the
 * trigger's output says where the attempt starts.
 */
export async function continueAttempt(
  context: IExecuteFunctions,
  withRedis: WithRedis,
  token: LiveToken,
): Promise<void> {
  const items = context.getInputData();
  let saved: ExecutionRecord | undefined;
  const readRecord = async (execution: string) => {
    if (!canLookUpExecutions(context) || !canRestore(context)) return 'missing_internal';
    saved = await readEndedExecution(context, execution);
    return saved ? rewindPreviousRun(saved, graphOf(context)) : 'no_record';
  };
  const { start, usedNames } = await startAttempt(withRedis, token, {
    ...digestsIn(flowContextOf(context)),
    tasks: liveTokensIn(items),
    execution: context.getExecutionId(),
    instance: context.getInstanceId(),
    readRecord: (execution) => readRecord(execution).catch(() => 'no_record'),
  });
  hintOnce(context, `This attempt ${describeStart(start)}.`);
  if (start.from === 'trigger' || !saved) return;
  renewDelivery(saved, items[0]?.json.swarm as DeliveryItem['swarm']);
  restore(context, saved, start.execution);
  inheritRequests(context, flowIn(saved));
  continueNumbering(token, usedNames);
}

/** Replaces the previous attempt's delivery token, which no longer owns the task, and its copies of `swarm`. */
function renewDelivery(record: ExecutionRecord, swarm: DeliveryItem['swarm']): void {
  const old = deliveryOf(callerIn('', record).startItems()[0]?.json) ?? swarm.delivery;
  // A record shares objects and can have cycles, so visit each object once.
  const objects = new Set<object>([record]);
  for (const object of objects as Set<Record<string, unknown>>) {
    if (object.delivery === old && 'last_attempt' in object) Object.assign(object, swarm);
    for (const [name, value] of Object.entries(object)) {
      if (typeof value === 'object' && value !== null) objects.add(value);
      else if (typeof value === 'string' && value.includes(old))
        object[name] = value.replaceAll(old, swarm.delivery);
    }
  }
}
