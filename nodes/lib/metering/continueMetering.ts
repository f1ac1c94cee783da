import type { IExecuteFunctions } from 'n8n-workflow';

import { getOrInsert, type RedisSettings } from '../../../src/internal';
import { isStartedByTask } from '../executions/deliveryFinder';
import { METERING_PLAN, type MeteringPlan, planOf } from '../executions/meteringPlan';
import { reportMissing } from '../n8nInternals/access/report';
import { readCallers } from '../n8nInternals/otherExecutions/executionRecord';
import { executionKey, isTest } from '../n8nInternals/runningExecution/execution';
import { ExecutionMeter } from './executionMeter';
import { meterOf, runningMeter, startMetering } from './meterExecution';

/**
 * Caches each execution's search for a meter to inherit, by `executionKey`. A search may have to read parent executions
 * from n8n's database.
 */
const searches = new WeakMap<object, Promise<void>>();

/**
 * Continues metering in a sub-workflow, or in a resumed or manually retried execution, if the trigger metered the
 * original execution. This ends a gap (see `GapWatch`). Never rejects.
 *
 * @param readRedis reads the calling node's Redis settings; resolves to undefined if it has no credential
 */
export async function continueMetering(
  context: IExecuteFunctions,
  readRedis: () => Promise<RedisSettings | undefined>,
): Promise<void> {
  const key = executionKey(context);
  if (!key || meterOf(context) || isTest(context)) return;
  await getOrInsert(searches, key, () =>
    findMeter(context, readRedis).then(start, () => undefined),
  );

  function start(found: ExecutionMeter | 'no credential' | undefined): void {
    // Metering needs Redis, and this node has no credential. Remove the cached lookup, so that a later node of this
    // package can try again with its own credential.
    if (found === 'no credential') searches.delete(key as object);
    else if (found) startMetering(context, found);
  }
}

async function findMeter(
  context: IExecuteFunctions,
  readRedis: () => Promise<RedisSettings | undefined>,
): Promise<ExecutionMeter | 'no credential' | undefined> {
  const own = planOf(context);
  // `adoptExecution` should have started metering already.
  if (own?.source) reportMissing(context, 'execution_events');
  const found = own ?? (await ofCallers(context));
  if (!found || found instanceof ExecutionMeter) return found;
  const redis = await readRedis();
  // The saved plan is unverified, so it must not be signed for the credential that it names.
  return redis ? new ExecutionMeter({ ...found, source: undefined }, redis) : 'no credential';
}

/**
 * Finds the LLM usage meter of an execution that called this sub-workflow. If the caller is suspended or has ended,
 * returns the metering settings from its saved record instead.
 */
async function ofCallers(
  context: IExecuteFunctions,
): Promise<ExecutionMeter | MeteringPlan | undefined> {
  // Only sub-workflows inherit metering. An error workflow also has a parent execution, but is not part of the task.
  if (context.getMode() !== 'integrated') return undefined;
  const parent = runningMeter(context.getExecutionContext?.()?.parentExecutionId ?? '');
  if (parent || !mayBeCalledByTask(context)) return parent;
  for await (const { id, flow } of readCallers(context)) {
    const found = runningMeter(id) ?? (flow[METERING_PLAN] as MeteringPlan | undefined);
    if (found) return found;
  }
  return undefined;
}

/**
 * Returns whether this sub-workflow may be running on behalf of a task. Always true on n8n before 2.5, which does not
 * expose the caller's trigger.
 */
const mayBeCalledByTask = (context: IExecuteFunctions): boolean =>
  context.getExecutionContext?.()?.triggerNode === undefined || isStartedByTask(context);
