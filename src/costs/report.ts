import { ValidationError } from '../core/errors';
import type { RedisClient } from '../redis/client';
import { parseQueueId } from '../redis/keys';
import { luaScript, pairsOf } from '../redis/script';
import { dayOf } from './recordCosts';
import {
  DOLLAR,
  reportUsageOf,
  reportUsed,
  type Usage,
  USAGE_FIELDS,
  usageIn,
  type UsageReport,
} from '../domain/usage';

/** What calls of models cost on one day. In each list the dearest come first. */
export interface CostReport {
  /** In UTC, such as `2026-12-24`. */
  readonly day: string;
  /** Absent when there was no call. */
  readonly total?: UsageReport | undefined;
  readonly queues: readonly (UsageReport & QueueName)[];
  readonly workflows: readonly (UsageReport & { readonly id: string; readonly name: string })[];
  readonly models: readonly (UsageReport & ModelName)[];
  readonly tenants: readonly (Spent & { readonly tenant: string })[];
  /** How many tenants had a call. */
  readonly tenantCount: number;
  /** With what they have cost in all. */
  readonly tasks: readonly (Spent & QueueName & { readonly key: string })[];
  /** The fullest first. */
  readonly budgets: readonly BudgetUse[];
}

interface QueueName {
  readonly queue: string;
  readonly vhost: string;
}

/** Such as `openai` and `gpt-5-mini`. */
export interface ModelName {
  readonly provider: string;
  readonly model: string;
}

interface Spent {
  /** Null when no price is known. */
  readonly cost_usd: number | null;
}

/** A budget with a limit. */
export interface BudgetUse {
  /** Its name: that of a workflow, or what Budget Name says. */
  readonly budget: string;
  /** Of the workflow, if it is the budget of one: others may have the same name. */
  readonly workflowId?: string | undefined;
  /** Whose budget it is, if each tenant has one. */
  readonly tenant?: string | undefined;
  readonly spent_usd: number;
  readonly limit_usd: number;
  /** Part of the limit that is used. */
  readonly share: number;
  /** It refuses calls, though a small one may still fit. */
  readonly isUsedUp: boolean;
}

/** @param most how many tenants and tasks are read */
export async function readCosts(
  redis: RedisClient,
  day = dayOf(),
  most = Infinity,
): Promise<CostReport> {
  const keys = redis.keys.costs(day);
  const last = Number.isFinite(most) ? most - 1 : -1;
  const [found, tenants, tenantCount, tasks] = await redis.ask((client) =>
    Promise.all([
      client.hgetall(keys.usage),
      client.zrevrange(keys.tenants, 0, last, 'WITHSCORES'),
      client.zcard(keys.tenants),
      client.zrevrange(keys.tasks, 0, last, 'WITHSCORES'),
    ]),
  );
  const usages = [...usagesIn(found)].sort(([, one], [, other]) => other.cost - one.cost);
  const by = (dimension: string) =>
    usages.flatMap(([beginning, usage]) => {
      const [kind, name] = splitAt(beginning);
      return kind === dimension ? [{ name, usage: reportUsageOf(usage) }] : [];
    });
  const [all] = by('all');
  // Only the total says whether calls had no price.
  const spent = (score: string): Spent => ({
    cost_usd: score === '0' && all?.usage.unpriced_calls ? null : Number(score) / DOLLAR,
  });
  return {
    day,
    total: all?.usage,
    queues: by('queue').map(({ name, usage }) => ({ ...parseQueueId(name), ...usage })),
    workflows: by('workflow').map(({ name: id, usage }) => ({
      id,
      name: found[`workflow\n${id}\nname`] || id,
      ...usage,
    })),
    models: by('model').map(({ name, usage }) => ({ ...parseModel(name), ...usage })),
    tenants: pairsOf(tenants).map(([tenant, score]) => ({ tenant, ...spent(score) })),
    tenantCount,
    tasks: pairsOf(tasks).map(([name, score]) => {
      const [queueId, key] = splitAt(name);
      return { ...parseQueueId(queueId), key, ...spent(score) };
    }),
    budgets: await readBudgets(redis, 0, day),
  };
}

/** What all calls of this day used. Undefined before the first one. */
export async function readToday(redis: RedisClient): Promise<UsageReport | undefined> {
  const fields = USAGE_FIELDS.map((name) => `all\n\n${name}`);
  const { usage } = redis.keys.costs(dayOf());
  return reportUsed(await redis.ask((client) => client.hmget(usage, ...fields)));
}

/**
 * The budgets of a day that have a limit, the fullest first.
 *
 * @param min part of the limit that must be used
 */
export async function readBudgets(
  redis: RedisClient,
  min: number,
  day = dayOf(),
): Promise<BudgetUse[]> {
  const { budgets, limits, refused, usage, shares } = redis.keys.costs(day);
  const keys = [budgets, limits, refused, usage, shares];
  const reply = await redis.run(readBudgetsScript, keys, [min]);
  return (reply as [name: string, spent: string, limit: string, refused: number, label: string][])
    .map(([name, spent, limit, hasRefused, workflow]): BudgetUse => {
      const [budget, tenant] = splitAt(name);
      const share = Number(limit) > 0 ? Number(spent) / Number(limit) : 1;
      return {
        budget: workflow || budget,
        ...(workflow && { workflowId: budget }),
        ...(name.includes('\n') && { tenant }),
        spent_usd: Number(spent) / DOLLAR,
        limit_usd: Number(limit) / DOLLAR,
        share,
        isUsedUp: hasRefused === 1 || share >= 1,
      };
    })
    .sort((one, other) => +other.isUsedUp - +one.isUsedUp || other.share - one.share);
}

const readBudgetsScript = luaScript(__dirname, 'readBudgets');

/** The usages in a hash whose fields are a name, a line break, and a field of `Usage`. */
export function usagesIn(found: Readonly<Record<string, string>>): Map<string, Usage> {
  const names = new Set(Object.keys(found).map((field) => field.slice(0, field.lastIndexOf('\n'))));
  return new Map(
    [...names].flatMap((name): [string, Usage][] => {
      const usage = usageIn(found, `${name}\n`);
      return usage ? [[name, usage]] : [];
    }),
  );
}

/** Names of models may have colons of their own, such as `llama3:8b`. */
export function parseModel(name: string): ModelName {
  const [provider, model] = splitAt(name, ':');
  return { provider, model };
}

/** At the first line break, or another sign: what follows may have more of them. */
export function splitAt(text: string, sign = '\n'): [first: string, rest: string] {
  const at = text.indexOf(sign);
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/**
 * @param text a date, or a time on that day, such as an expression has it
 * @throws ValidationError when it is neither
 */
export function readDay(text: string): string {
  const day = /^\d{4}-\d{2}-\d{2}(?=$|[T ])/.exec(text.trim())?.[0] ?? '';
  const time = Date.parse(day);
  if (!Number.isNaN(time) && new Date(time).toISOString().startsWith(day)) return day;
  throw new ValidationError('Date', `is "${text.slice(0, 40)}"`, 'Use one such as 2026-12-24.');
}
