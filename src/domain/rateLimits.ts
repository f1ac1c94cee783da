import { z } from 'zod/v4';

import type { LimitedAmount, ProviderLimit, ProviderLimits } from './reportedLimits';

const count = z.int().min(1).max(1_000_000_000_000);

/** What a provider grants per minute or day. An absent amount has no limit. */
const amountsSchema = z.object({
  requests: count.optional(),
  /** Tokens of prompts. */
  input: count.optional(),
  /** Tokens of responses. */
  output: count.optional(),
  /** Tokens of both together. */
  total: count.optional(),
});

/**
 * The limits of one LLM key and model, as the provider states them. They apply to sliding windows of 60 s (`minute`)
 * and 24 h (`day`).
 */
export const rateLimitSchema = z.object({
  minute: amountsSchema.prefault({}),
  day: amountsSchema.prefault({}),
  /** Concurrent calls, 1 to 100,000. When absent, `adaptive` finds the number. */
  calls: z.int().min(1).max(100_000).optional(),
  /**
   * Never grants more than a limit in any 60 s, whatever the provider says, and reserves the maximum length of each
   * answer. Uses about half of a limit of tokens.
   */
  strict: z.boolean().default(false),
  /** Share of each minute limit, and of `calls`, that one tenant may use, above 0 to 1. One call is always allowed. */
  tenantShare: z.number().gt(0).max(1).default(1),
  /**
   * Usage counts this much longer than a minute or day, ms, 0 to 30 s, because requests reach the provider later than
   * they are counted.
   */
  guardMs: z.int().min(0).max(30_000).default(2000),
  /** Lowers the number of concurrent calls after a 429, and raises it otherwise. Not used when `calls` is set. */
  adaptive: z
    .object({
      /** Concurrent calls at first, when there is no minute limit, 1 to 10,000. */
      start: z.int().min(1).max(10_000).default(10),
      /** Maximum, 1 to 100,000. */
      most: z.int().min(1).max(100_000).default(1000),
    })
    .nullable()
    .prefault({}),
});

export type RateLimitLimits = z.infer<typeof rateLimitSchema>;
export type RateLimitOptions = z.input<typeof rateLimitSchema>;

export const rateLimitNameSchema = z.string().min(1, 'is empty').max(512);

const tokens = z.int().min(0).max(1_000_000_000);

/** What one call needs. */
export const askSchema = z.object({
  /** Id of the reservation, unique for each model call. A repeated request with the same id is counted once. */
  id: z.string().min(1).max(200),
  requests: z.int().min(0).max(1000).default(1),
  /** Tokens of the prompt. */
  input: tokens.default(0),
  /** Maximum tokens of the response. */
  output: tokens.default(0),
  /** Tokens of the response that the provider counts when the request arrives. By default `output`. */
  outputOnArrival: tokens.optional(),
  /**
   * Calls with the same text, such as node and model, have responses of similar length. Then the usual length is
   * reserved instead of the maximum, unless the rate limit is strict.
   */
  learn: z.string().max(1000).default(''),
  tenant: z.string().max(512).default(''),
  /** Share of each limit that the call may use, above 0 to 1. A larger call is rejected. */
  most: z.number().gt(0).max(1).default(1),
  /** The run has made a call before. Such runs go first, so that runs end before others begin. */
  begun: z.boolean().default(false),
  /** Calls of this process that wait until this one is granted. */
  behind: z.int().min(0).default(0),
  /** The reservation ends after this time unless it is extended, ms, 1 s to 10 min. */
  leaseMs: z.int().min(1000).max(600_000).default(30_000),
});

export type Ask = z.infer<typeof askSchema>;
export type AskOptions = z.input<typeof askSchema>;

/** What a call used. For an absent amount the reserved one counts. */
export const usageSchema = z.object({
  requests: z.int().min(0).max(1000).optional(),
  input: tokens.optional(),
  output: tokens.optional(),
  /** The call succeeded: more concurrent calls may be allowed, and the length of its response is learned. */
  ok: z.boolean().default(true),
  /** The provider answered 429. */
  refused: z.boolean().default(false),
  /** What the answer says about the provider's limits. */
  provider: z.custom<ProviderLimits>().optional(),
});

export type Usage = z.infer<typeof usageSchema>;
export type UsageOptions = z.input<typeof usageSchema>;

/**
 * `wait_while_blocked`: a task waits while the limit is blocked, and its calls are counted elsewhere. `reserve`: a
 * whole task is counted before it runs.
 */
export const RATE_LIMIT_USE = ['wait_while_blocked', 'reserve'] as const;

/** The rate limit that a consumer acquires before it runs a task. */
export const taskRateLimitSchema = z.object({
  name: rateLimitNameSchema,
  use: z.enum(RATE_LIMIT_USE).default('wait_while_blocked'),
  /** Used for the fields that the message of a task does not estimate. */
  estimate: z
    .object({
      requests: z.int().min(0).max(1000).default(1),
      input: tokens.default(0),
      output: tokens.default(0),
    })
    .prefault({}),
  /**
   * Share of each limit that a task may use when its message estimates more than `estimate`, above 0 to 1. One task
   * must not block the others.
   */
  maxPerTask: z.number().gt(0).max(1).default(0.5),
  /** Creates the rate limit with these limits if it does not exist. */
  initialLimits: rateLimitSchema.optional(),
});

export type TaskRateLimit = z.infer<typeof taskRateLimitSchema>;

/** Why a reservation has to wait. */
export type Constraint =
  | `${LimitedAmount}_${'minute' | 'day'}`
  | 'calls'
  /** As `calls`, with the number found by `adaptive`. */
  | 'adaptive'
  | 'tenant_share'
  /** Other calls came earlier, or belong to runs that have begun. */
  | 'line';

export interface Amount {
  readonly requests: number;
  readonly input: number;
  readonly output: number;
}

/** Times are ms from now by the clock of Redis. */
export type ReserveResult =
  | {
      readonly kind: 'granted';
      readonly id: string;
      readonly reserved: Amount;
      /** An earlier request with this id had to wait. */
      readonly waited: boolean;
    }
  | {
      readonly kind: 'wait';
      readonly constraint: Constraint;
      /** Expected wait, with all other waiting calls considered. */
      readonly ms: number;
      /** Ask again by then to keep the place in the queue. Shorter than `ms` when other calls may release tokens. */
      readonly askAgainMs: number;
    }
  /** It can never be granted. */
  | {
      readonly kind: 'oversized';
      readonly constraint: Constraint;
      readonly limit: number;
      readonly asked: number;
    }
  /** The provider refused a call. With a reason: for longer than a minute; `ms` is the time until one call may try. */
  | { readonly kind: 'blocked'; readonly ms: number; readonly reason?: string }
  /** Warming up: Redis lost the counted usage, or may have, so what the provider still counts is unknown. */
  | { readonly kind: 'warming_up'; readonly ms: number }
  /** Paused by a person until it is resumed. */
  | { readonly kind: 'paused' }
  /** No rate limit has this name. */
  | { readonly kind: 'unknown' };

export type CreateResult =
  /** `warmUpMs`: it grants nothing for this time, because an earlier limit with this name may have been lost. */
  | { readonly kind: 'created'; readonly warmUpMs: number }
  | { readonly kind: 'updated' }
  /** Its limits were not changed. */
  | { readonly kind: 'exists' };

export type ExtendResult =
  | 'extended'
  /** The reservation had expired, or Redis had lost it. It is counted again. */
  | 'restored'
  | 'ended'
  /** No rate limit has this name. */
  | 'unknown';

export type EndResult =
  | 'ended'
  /** It had already ended. */
  | 'already'
  /** No such reservation. The usage is counted. */
  | 'unknown'
  /** No rate limit has this name. */
  | 'none';

export type ReportResult =
  | 'noted'
  /** Its usage is already counted. */
  | 'ended'
  /** No such reservation. */
  | 'unknown'
  /** No rate limit has this name. */
  | 'none';

export interface RateLimitState<Limits> {
  readonly limits: Limits;
  readonly minute: Amount;
  readonly day: Amount;
  /** Reserved tokens of current calls; not included above. */
  readonly reserved: Pick<Amount, 'input' | 'output'>;
  readonly calls: number;
  /** Concurrent calls that the provider accepts, as found by `adaptive`; undefined while nothing limits them. */
  readonly window?: number;
  /** Calls that wait for a reservation. */
  readonly waiting: number;
  readonly paused: boolean;
  /** ms until it is no longer blocked; 0 when it is not. */
  readonly blockedMs: number;
  /** ms until the next call may start: at the end of a block, or as the one that tries. */
  readonly nextTryMs: number;
  /** What the provider answered. */
  readonly blockedReason?: string;
  /** A block that is over, while no call has succeeded since: what the provider answered, and ms since its end. */
  readonly lastBlock?: { readonly reason: string; readonly endedMs: number };
  /** What it grants for each minute, and what is left of it now. Undefined while it has not said so. */
  readonly provider?: Readonly<
    Partial<Record<LimitedAmount, Pick<ProviderLimit, 'limit' | 'remaining'>>>
  >;
  readonly warmUpMs: number;
}
