import { currentTime, DAY_MS } from '../../base/core/time';
import type { SpentBudget } from '../../base/domain/outcome';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * When a daily or monthly budget rejects a task's request, it holds the queue or the task's tenant: its scope. Only an
 * execution can tell whether the budget has room again, because a limit may be an expression in any node. One trial
 * task therefore runs when the period has ended, and after `requestTrial`:
 *
 * - If the budget rejects it, the hold begins anew.
 * - If it succeeds or is suspended, or `TRIAL_MS` pass, the hold ends.
 * - Otherwise the next task is the trial.
 */

/**
 * A trial that has not been rejected in this time has passed. It may run for an hour, wait for its own held children, or
 * have died with its process.
 */
export const TRIAL_MS = 60_000;
/** How long a hold waits for a trial after its period has ended. */
const KEEP_MS = DAY_MS;

/** The scope of a hold on all tasks. Any other scope is a tenant. */
export const WHOLE_QUEUE = '';

export interface QueueHold extends SpentBudget {
  /** When the hold began, as Unix time in ms. */
  readonly since: number;
}

async function readStored(redis: RedisClient, queueId: string) {
  const all = await redis.ask((client) => client.hvals(redis.keys.budgetHolds(queueId)));
  return all.map((json) => {
    const { spent, since, passes } = JSON.parse(json) as {
      spent: string;
      since: number;
      passes?: number;
    };
    const hold: QueueHold = { ...(JSON.parse(spent) as SpentBudget), since };
    return { hold, passes };
  });
}

/** Returns the holds whose period has not ended, with that of the whole queue first. */
export async function readHolds(redis: RedisClient, queueId: string): Promise<QueueHold[]> {
  return (await readStored(redis, queueId))
    .flatMap(({ hold, passes = hold.until }) => (passes > currentTime() ? hold : []))
    .sort((one, other) => one.tenant.localeCompare(other.tenant, 'en'));
}

type Request = Parameters<typeof holdsScript.run>[2];

/**
 * A trigger's view of its queue's holds. The view may lag: a task that it wrongly holds asks Redis, and a task that it
 * wrongly admits is rejected by the budget.
 */
export class QueueHolds {
  /** When the period of each held scope ends, as Unix time in ms. */
  private readonly ends = new Map<string, number>();

  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
  ) {}

  get isEmpty(): boolean {
    return this.ends.size === 0;
  }

  /** Returns the held scopes that a tenant's tasks belong to, the narrowest first. */
  scopesOf(tenant: string): string[] {
    return [...new Set([tenant, WHOLE_QUEUE])].filter((scope) => this.ends.has(scope));
  }

  /** How long a tenant's tasks remain held, unless a limit is raised. */
  leftMs(tenant: string): number {
    const ends = this.scopesOf(tenant).map((scope) => Number(this.ends.get(scope)) - currentTime());
    return Math.max(0, ...ends);
  }

  /** Reads all holds, and deletes those that have lapsed. */
  async load(): Promise<void> {
    const stored = await readStored(this.redis, this.queueId);
    const scopes = [...new Set([...this.ends.keys(), ...stored.map(({ hold }) => hold.tenant)])];
    if (scopes.length > 0) await this.run({ action: 'read', scopes });
  }

  /** Follows the changes that other triggers make. Returns a function that unsubscribes. */
  listen(changed: (scope: string) => void): () => void {
    const channel = this.redis.keys.budgetHolds(this.queueId);
    return this.redis.listen(channel, (state) => changed(this.apply(state)));
  }

  /** @returns whether the hold is new */
  async hold(spent: SpentBudget): Promise<boolean> {
    const { tenant, until: ends, fence } = spent;
    const request = { scopes: [tenant], ends, fence, spent: JSON.stringify(spent) };
    return (await this.run({ action: 'hold', ...request })) === 'begun';
  }

  /** Returns whether a task may start, either as the trial of these scopes or because they are no longer held. */
  async claimTrial(scopes: readonly string[], trial: string): Promise<boolean> {
    return (await this.run({ action: 'claim_trial', scopes, trial })) === 'granted';
  }

  async endTrial(scopes: readonly string[], trial: string, hasPassed: boolean): Promise<void> {
    await this.run({ action: hasPassed ? 'pass_trial' : 'abandon_trial', scopes, trial });
  }

  private async run(request: Request): Promise<string> {
    const { redis, queueId } = this;
    const keys = { holds: redis.keys.budgetHolds(queueId), controls: redis.keys.controls(queueId) };
    const [verdict, ...states] = await holdsScript.run(redis, keys, request);
    for (const state of states) this.apply(state);
    return verdict;
  }

  private apply(state: string): string {
    const [ends, scope] = [parseInt(state, 10), state.slice(state.indexOf(' ') + 1)];
    if (ends > 0) this.ends.set(scope, ends);
    else this.ends.delete(scope);
    return scope;
  }
}

const holdsScript = luaScript(__dirname, 'queueHolds', {
  keys: { holds: lua.key, controls: lua.key },
  args: {
    action: lua.choice<'read' | 'hold' | 'claim_trial' | 'pass_trial' | 'abandon_trial'>(),
    trial: lua.optional(lua.text),
    ends: lua.optional(lua.number),
    fence: lua.optional(lua.numeral),
    spent: lua.optional(lua.text),
    scopes: lua.list(lua.text),
  },
  constants: { TRIAL_MS, KEEP_MS },
  reply: lua.reply<[verdict: 'begun' | 'granted' | '', ...states: string[]]>(),
});
