/** The most tasks that a trigger runs at once if Parallel Tasks is automatic. */
export const MAX_AUTOMATIC_PREFETCH = 99;

/**
 * What keeps a trigger from running more tasks at once. The names are stored in Redis.
 *
 * | kind | meaning | `name` |
 * |---|---|---|
 * | setting | the number in Parallel Tasks | |
 * | maximum | `MAX_AUTOMATIC_PREFETCH` | |
 * | rate_limit | LLM requests wait for a rate limit | the rate limit |
 * | no_limits | a model has neither reported nor entered limits, or no model is metered | its rate limit, if any |
 * | slots | n8n runs no more executions at once | the setting |
 * | overwrites | parallel tasks would overwrite each other's rows | the node |
 * | budget | LLM requests wait for each other's reservations | the budget's field |
 * | refusals | a service answers with HTTP 429 | the node |
 * | cpu | an n8n process responds slowly | |
 * | memory | an n8n process is short of memory | |
 */
export interface Bottleneck {
  readonly kind:
    'setting' | 'maximum' | 'rate_limit' | 'no_limits' | 'slots' | 'overwrites' | Pressure['kind'];
  readonly name?: string | undefined;
  /** How many tasks may run at once. */
  readonly prefetch: number;
}

/** A sign that too many tasks run at once. */
export interface Pressure {
  readonly kind: 'budget' | 'refusals' | 'cpu' | 'memory';
  readonly name?: string | undefined;
}

/** How many executions the host runs at once, and the name of the setting for that. */
export interface HostSlots {
  readonly count: number;
  readonly setting: string;
}

/** What the host and its workflow allow. */
export interface HostBounds {
  /**
   * How many executions n8n runs at once in regular mode, if it limits them. Absent in queue mode, where the workers
   * report their concurrency through Redis: see `engine/queues/signals.ts`.
   */
  readonly slots?: HostSlots | undefined;
  /** The node whose writes would overwrite each other in parallel tasks. */
  readonly overwrites?: string | undefined;
}
