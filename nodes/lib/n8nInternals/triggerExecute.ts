import type { ITriggerFunctions } from 'n8n-workflow';

import { type DeliveryItem, queryTask, readToken, withRedis } from '../../../src/internal';
import { readRedisSettings } from '../forms/credentials';
import { isMissing, reportMissing } from './access/report';

/**
 * How many checks must fail before reporting that n8n does not call the trigger's `execute`. A single failure could be
 * due to a brief Redis outage.
 */
const MAX_MISSES = 3;

/**
 * Checks that n8n calls the trigger's `execute` at the start of each execution. In queue mode that call happens in
 * another process, so the check looks for the execution ID that `execute` writes to the task record. Checking stops
 * after the first success.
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
    const task = await withRedis(await readRedisSettings(context), (redis) =>
      queryTask(redis, name),
    );
    if (task.state === 'unknown') return;
    // The record may already belong to a newer task with the same key, whose execution has not started yet.
    if (Date.parse(task.first_seen ?? '') > (token.since ?? Infinity)) return;
    // The same goes for a retry, which follows a successful execution that has failed its task.
    if (task.execution === undefined && task.history.some(({ due_at }) => due_at)) return;
    if (task.execution === undefined) misses += 1;
    if (task.execution !== undefined || misses === MAX_MISSES) state = 'decided';
    // n8n does not seem to call the trigger's `execute`, so report the problem. Skip the report if n8n's lifecycle
    // hooks are missing: this check relies on them, and could raise a false alarm.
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
