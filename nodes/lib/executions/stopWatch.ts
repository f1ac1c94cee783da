import type { IExecuteFunctions } from 'n8n-workflow';

import { memoize, mustEnd, type WithRedis, withRedisIfFast } from '../../../src/internal';
import { readFirstCaller } from '../n8nInternals/otherExecutions/executionRecord';
import { cancelInsteadOfFailing } from '../n8nInternals/otherExecutions/stopExecution';
import { executionKey, guardNodes } from '../n8nInternals/runningExecution/execution';
import { DeliveryFinder, type FinderContext, liveTokenOf } from './deliveryFinder';

/** Nodes that follow each other within this many ms share a check, so that short workflows pay nothing. */
const CHECK_MS = 100;
/** The pause after Redis has not answered, so that an outage does not slow down each node. */
const OUTAGE_MS = 30_000;

/** The check of each watched execution. */
const watched = new WeakMap<object, () => Promise<boolean>>();

export const stoppedError = (): Error => new Error('The task was stopped');

/** Returns whether an execution that obeys stops must end now. */
export async function mustStop(context: FinderContext): Promise<boolean> {
  const key = executionKey(context);
  return (key && (await watched.get(key)?.())) === true;
}

/**
 * Makes a task's execution obey a stop even before its trigger has carried the stop out, or if no trigger runs: it starts
 * no further node, and an error that the stop causes, such as an aborted LLM request, does not count as a failure.
 *
 * @param openRedis resolves to undefined if no Redis credential is selected
 */
export function obeyStop(
  context: FinderContext & Pick<IExecuteFunctions, 'getExecutionId'>,
  openRedis: () => Promise<WithRedis | undefined>,
): void {
  const key = executionKey(context);
  if (!key || watched.has(key)) return;
  const prepare = memoize(async () => ({
    withRedis: await openRedis(),
    tasks: (await new DeliveryFinder(context).begun()).flatMap((one) => liveTokenOf(one) ?? []),
    execution: (await readFirstCaller(context))?.id ?? context.getExecutionId(),
  }));
  let isStopped: boolean | undefined = false;
  let checkAt = performance.now() + CHECK_MS;
  const ask = async () => {
    const { withRedis, tasks, execution } = await prepare();
    return (
      withRedis && (await withRedisIfFast(withRedis, (redis) => mustEnd(redis, tasks, execution)))
    );
  };
  const check = async (): Promise<boolean> => {
    isStopped ||= await ask().catch(() => undefined);
    checkAt = performance.now() + (isStopped === undefined ? OUTAGE_MS : CHECK_MS);
    return isStopped === true;
  };
  watched.set(key, check);
  guardNodes(context, async () => {
    if (performance.now() >= checkAt && (await check())) throw stoppedError();
  });
  cancelInsteadOfFailing(context, check);
}
