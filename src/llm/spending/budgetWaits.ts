import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Each LLM request reserves its highest possible cost, so a small budget lets only a few run at a time. The tasks then
 * look as if they were running, so the swarm notes the cause for its screen and for Run in Parallel.
 */

/** Why a swarm's requests have waited for each other. Amounts are in billionths of a dollar. */
export interface BudgetWait {
  /** The name of the budget's field. */
  readonly label: string;
  readonly limit: number;
  /** What a request has reserved, and how many such reservations fitted into the rest of the budget. */
  readonly reserved: number;
  readonly atOnce: number;
  /** Whether the model has a token maximum. */
  readonly hasMaximum: boolean;
}

export async function noteBudgetWait(
  redis: RedisClient,
  swarm: string,
  wait: BudgetWait,
): Promise<void> {
  await noteBudgetWaitScript.run(
    redis,
    { ledger: redis.keys.swarm(swarm) },
    { wait: JSON.stringify(wait) },
  );
}

export async function readBudgetWait(
  redis: RedisClient,
  swarm: string,
): Promise<BudgetWait | undefined> {
  const json = await redis.ask((client) => client.hget(redis.keys.swarm(swarm), 'budget_wait'));
  return json === null ? undefined : (JSON.parse(json) as BudgetWait);
}

const noteBudgetWaitScript = luaScript(__dirname, 'noteBudgetWait', {
  keys: { ledger: lua.key },
  args: { wait: lua.text },
});
