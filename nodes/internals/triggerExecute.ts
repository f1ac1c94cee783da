import type { ITriggerFunctions } from 'n8n-workflow';

import { type DeliveryItem, queryTask, readToken, withRedis } from '../../src';
import { redisOf } from '../shared/credentials';
import { isMissing, reportMissing } from './report';

/** A single miss may be a short outage of Redis, or a newer task with the same key. */
const MAX_MISSES = 3;

/**
 * Checks that n8n calls a trigger's `execute` at the start of each execution. That happens in another process in queue
 * mode, so the evidence is the execution ID that `execute` writes to the task's record. One hit ends the checks.
 *
 * @returns a function to call with an item of each successful execution
 */
export function triggerExecuteCheck(context: ITriggerFunctions): (item: DeliveryItem) => void {
  let misses = 0;
  let state: 'open' | 'checking' | 'decided' = 'open';
  const check = async ({ swarm }: DeliveryItem): Promise<void> => {
    const token = readToken(swarm.delivery);
    if (token.test) return;
    const name = { ...token, scope: { match: 'delivery' } } as const;
    const task = await withRedis(await redisOf(context), (redis) => queryTask(redis, name));
    if (task.state === 'unknown') return;
    if (task.execution === undefined) misses += 1;
    if (task.execution !== undefined || misses === MAX_MISSES) state = 'decided';
    // Without hooks `execute` writes nothing, which is reported already.
    if (misses === MAX_MISSES && !isMissing('execution_hooks')) {
      reportMissing(context, 'trigger_execute');
    }
  };
  return (item) => {
    if (state !== 'open') return;
    state = 'checking';
    void check(item)
      .catch(() => undefined)
      .finally(() => {
        if (state === 'checking') state = 'open';
      });
  };
}
