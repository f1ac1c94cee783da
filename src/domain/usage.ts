/** What calls of models used: those of one task, or of many. */
export interface Usage {
  readonly calls: number;
  /** Tokens of the prompts, those included that the provider had cached. */
  readonly input: number;
  readonly cached: number;
  readonly output: number;
  /** Billionths of a US dollar. Whole numbers, because sums of fractions drift. */
  readonly cost: number;
  /** Calls without a known price, which `cost` lacks. */
  readonly unpriced: number;
  /** Calls that served several tasks at once. Each task has an equal part of them. */
  readonly shared: number;
}

/** `Usage` as Redis stores it, with what is known about its accuracy. */
export interface StoredUsage extends Usage {
  /** Requests whose cost is an estimate, for example after a timeout. */
  readonly estimated: number;
  /** Date of the oldest price list that was used, as the number 20261015; 0 for none. The only field that is not a sum. */
  readonly list_date: number;
  /** Names of the paid nodes that ran unmetered. */
  readonly unmetered?: readonly string[];
}

/** Also the order in which scripts take them. */
export const USAGE_FIELDS = [
  'calls',
  'input',
  'cached',
  'output',
  'cost',
  'unpriced',
  'shared',
  'estimated',
  'list_date',
] as const satisfies readonly (keyof StoredUsage)[];

/** With `unmetered`, a JSON object of node names: see `costs/lua/shared/usageFields.lua`. */
export const STORED_FIELDS = [...USAGE_FIELDS, 'unmetered'] as const;

/** Limit of `unmetered_nodes`. `usageFields.lua` has the same. */
export const MAX_UNMETERED = 20;

/** How the list of unmetered nodes changes. */
export interface UnmeteredChange {
  readonly added: readonly string[];
  /** Added earlier by the same execution, and since covered by Report Usage. */
  readonly removed: readonly string[];
  readonly workflow: { readonly id: string; readonly name: string };
  /** The date of the cost report, or else today in `timeZone`. */
  readonly day?: string | undefined;
  readonly timeZone: string;
}

/** Prefix of these fields in the hash of a task or a group. */
export const USED = 'used_';

/** These fields, in the same order. */
export const USED_FIELDS = STORED_FIELDS.map((name) => `${USED}${name}`);

/** Prefix of the same fields for the descendants of a task, and for those of a group's children. */
export const SWARM = 'swarm_';

export const SWARM_FIELDS = STORED_FIELDS.map((name) => `${SWARM}${name}`);

/** What a hash of Redis has. Undefined when it has neither a call nor an unmetered node. */
export function usageIn(
  found: Readonly<Record<string, string | undefined>>,
  prefix = USED,
): StoredUsage | undefined {
  const usage = Object.fromEntries(
    USAGE_FIELDS.map((name) => [name, Number(found[`${prefix}${name}`] ?? 0)]),
  ) as unknown as StoredUsage;
  const unmetered = Object.keys(JSON.parse(found[`${prefix}unmetered`] || '{}') as object);
  if (unmetered.length > 0) return { ...usage, unmetered };
  return usage.calls > 0 ? usage : undefined;
}

/** As items, messages and answers show it. */
export interface UsageReport {
  readonly calls: number;
  readonly input_tokens: number;
  readonly cached_tokens: number;
  readonly output_tokens: number;
  /** Null when no price is known. */
  readonly cost_usd: number | null;
  /** Calls that the cost lacks, because their price is not known. */
  readonly unpriced_calls?: number;
  /** The cost of some requests is an estimate, or a share of requests that served several tasks. */
  readonly is_estimated?: true;
  /** Date of the oldest price list that was used, such as `2026-10-15`. Absent if no cost came from a list. */
  readonly price_list_date?: string;
  /** Paid nodes whose requests all other fields lack, sorted. A node of a sub-workflow is named `Workflow / Node`. */
  readonly unmetered_nodes?: readonly string[];
}

/** Billionths of a dollar in a dollar. */
export const DOLLAR = 1e9;

export function reportUsageOf(usage: StoredUsage): UsageReport {
  const { calls, input, cached, output, cost, unpriced, shared, estimated, list_date } = usage;
  const unmetered = [...new Set(usage.unmetered)].sort().slice(0, MAX_UNMETERED);
  return {
    calls: rounded(calls),
    input_tokens: Math.round(input),
    cached_tokens: Math.round(cached),
    output_tokens: Math.round(output),
    cost_usd: unpriced >= calls ? null : cost / DOLLAR,
    ...(unpriced > 0 && { unpriced_calls: rounded(unpriced) }),
    ...((shared > 0 || estimated > 0) && { is_estimated: true as const }),
    ...(list_date > 0 && { price_list_date: String(list_date).replace(/(..)(..)$/, '-$1-$2') }),
    ...(unmetered.length > 0 && { unmetered_nodes: unmetered }),
  };
}

/** The usage of a task or a group, by its hash. Undefined when there was no call. */
export function reportUsageIn(
  found: Readonly<Record<string, string | undefined>>,
): UsageReport | undefined {
  const usage = usageIn(found);
  return usage && reportUsageOf(usage);
}

/** The same by the values of `USED_FIELDS`. */
export const reportUsed = (values: readonly (string | null)[]): UsageReport | undefined =>
  reportUsageIn(Object.fromEntries(USED_FIELDS.map((name, at) => [name, values[at] ?? undefined])));

/** The usage of a task or a group together with that of all descendants. Undefined when these made no request. */
export function reportSwarmUsageIn(
  found: Readonly<Record<string, string | undefined>>,
): UsageReport | undefined {
  const below = usageIn(found, SWARM);
  const own = usageIn(found);
  if (!below || !own) return below && reportUsageOf(below);
  const sums = USAGE_FIELDS.map((name) => [name, own[name] + below[name]]);
  const dates = [own.list_date, below.list_date].filter((date) => date > 0);
  const list_date = dates.length > 0 ? Math.min(...dates) : 0;
  const unmetered = [own, below].flatMap((usage) => usage.unmetered ?? []);
  return reportUsageOf({ ...(Object.fromEntries(sums) as StoredUsage), list_date, unmetered });
}

/** A third of a call is shown as 0.333. */
const rounded = (count: number) => Math.round(count * 1000) / 1000;
