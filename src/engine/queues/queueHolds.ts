import { mask } from '../../base/core/mask';
import { shorten } from '../../base/core/text';
import { currentTime, DAY_MS, HOUR_MS, MINUTE_MS } from '../../base/core/time';
import type { RunError, SpentBudget } from '../../base/domain/outcome';
import type { RedisClient } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * When a daily or monthly budget, or a service's daily quota, rejects a task's request, it holds the queue or the task's
 * tenant: its scope. Only an execution can tell whether there is room again, because a limit may be an expression in any
 * node, or known only to the service. One trial task therefore runs when the period has ended, and after `requestTrial`:
 *
 * - If it is rejected too, the hold continues for another period.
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

/** A service's daily quota that has failed a task. */
export interface SpentQuota extends Pick<SpentBudget, 'tenant' | 'fence'> {
  readonly quota: Pick<RunError, 'node' | 'host' | 'message'> & { readonly hasKnownEnd: boolean };
  /** When the next trial runs, as Unix time in ms. */
  readonly until: number;
}

export type HoldCause = SpentBudget | SpentQuota;

export type QueueHold = HoldCause & {
  /** When the hold began, as Unix time in ms. */
  readonly since: number;
  readonly outlastsDeadline?: boolean | undefined;
};

/** How often a trial runs if the service does not say when its quota renews. */
const QUOTA_TRIAL_MS = 30 * MINUTE_MS;
/** A trial just before the quota renews, by the service's clock, would hold the tasks for another day. */
const CLOCK_MARGIN_MS = MINUTE_MS;
const MAX_ERROR = 300;

export function spentQuotaOf(error: RunError, tenant: string, fence: number): SpentQuota {
  const { node, host, retryAfterMs = 0, dailyQuota: { resetsAt = 0 } = {} } = error;
  const now = currentTime();
  // A day has up to 25 hours. A time beyond that, or in the past, is not believed.
  const isKnown = resetsAt > now - CLOCK_MARGIN_MS && resetsAt <= now + 25 * HOUR_MS;
  const until = isKnown
    ? resetsAt + CLOCK_MARGIN_MS
    : now + Math.min(Math.max(QUOTA_TRIAL_MS, retryAfterMs), DAY_MS);
  const message = shorten(mask(error.message), MAX_ERROR);
  return { tenant, fence, until, quota: { node, host, message, hasKnownEnd: isKnown } };
}

export const isQuota = <Cause extends HoldCause>(cause: Cause): cause is Cause & SpentQuota =>
  'quota' in cause;

/** Returns whether a hold is expected to end by `until`, instead of only being tested then. */
export const hasKnownEnd = (cause: HoldCause): boolean =>
  !isQuota(cause) || cause.quota.hasKnownEnd;

/** The scopes that a tenant's tasks belong to, the narrowest first. */
const scopesOf = (tenant: string): string[] => [...new Set([tenant, WHOLE_QUEUE])];

/** Reads the holds of all scopes, or of a tenant's. */
async function readStored(redis: RedisClient, queueId: string, tenant?: string) {
  const hashes = [redis.keys.budgetHolds(queueId), redis.keys.quotaHolds(queueId)];
  const all = await redis.ask((client) =>
    Promise.all(
      hashes.map((hash) =>
        tenant === undefined ? client.hvals(hash) : client.hmget(hash, ...scopesOf(tenant)),
      ),
    ),
  );
  return all.flat().flatMap((json) => {
    if (json === null) return [];
    const { spent, since, passes, late } = JSON.parse(json) as {
      spent: string;
      since: number;
      passes?: number;
      late?: boolean;
    };
    const hold: QueueHold = { ...(JSON.parse(spent) as HoldCause), since, outlastsDeadline: late };
    return { hold, passes };
  });
}

/** Returns the holds whose period has not ended, with that of the whole queue first. */
export async function readHolds(redis: RedisClient, queueId: string): Promise<QueueHold[]> {
  return (await readStored(redis, queueId))
    .flatMap(({ hold, passes = hold.until }) => (passes > currentTime() ? hold : []))
    .sort((one, other) => one.tenant.localeCompare(other.tenant, 'en'));
}

/** Returns the hold of a tenant's tasks that ends last. It may be waiting for its trial. */
export async function readHoldOf(
  redis: RedisClient,
  queueId: string,
  tenant: string,
): Promise<QueueHold | undefined> {
  const holds = (await readStored(redis, queueId, tenant)).map(({ hold }) => hold);
  return holds.sort((one, other) => other.until - one.until)[0];
}

type Request = Parameters<typeof holdsScript.run>[2];

/**
 * A trigger's view of its queue's holds. The view may lag: a task that it wrongly holds asks Redis, and a task that it
 * wrongly admits is rejected again.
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
    return scopesOf(tenant).filter((scope) => this.ends.has(scope));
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
  async hold(cause: HoldCause): Promise<boolean> {
    const { tenant, until: ends, fence } = cause;
    const request = { ends, fence, spent: JSON.stringify(cause), isQuota: isQuota(cause) };
    return (await this.run({ action: 'hold', scopes: [tenant], ...request })) === 'new';
  }

  /** Records that a hold outlasts a task's deadline. Returns false if that was known. */
  async markLate({ tenant }: HoldCause): Promise<boolean> {
    return (await this.run({ action: 'mark_late', scopes: [tenant] })) === 'new';
  }

  /** Returns whether a hold is known to last beyond a time, because no trial that could end it is due or running. */
  async lastsBeyond(hold: QueueHold, time: number): Promise<boolean> {
    const ends = hasKnownEnd(hold) ? time : undefined;
    return (await this.run({ action: 'check', scopes: [hold.tenant], ends })) === 'lasts';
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
    const keys = {
      holds: redis.keys.budgetHolds(queueId),
      quotas: redis.keys.quotaHolds(queueId),
      controls: redis.keys.controls(queueId),
    };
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
  keys: { holds: lua.key, quotas: lua.key, controls: lua.key },
  args: {
    action: lua.choice<
      'read' | 'check' | 'hold' | 'mark_late' | 'claim_trial' | 'pass_trial' | 'abandon_trial'
    >(),
    trial: lua.optional(lua.text),
    ends: lua.optional(lua.number),
    fence: lua.optional(lua.numeral),
    spent: lua.optional(lua.text),
    isQuota: lua.optional(lua.flag),
    scopes: lua.list(lua.text),
  },
  constants: { TRIAL_MS, KEEP_MS },
  reply: lua.reply<[verdict: 'new' | 'lasts' | 'granted' | '', ...states: string[]]>(),
});
