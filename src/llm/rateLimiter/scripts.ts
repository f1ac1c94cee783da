import type {
  Constraint,
  EndResult,
  ExtendResult,
  ReportResult,
} from '../../base/domain/rateLimits';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { type LimitsOwner, type ModelOwner, NO_LIMITS } from './limitOwners';

/* The signatures of the Lua scripts that `RateLimits` runs. Their replies contain numbers as strings. */

/** The keys of every rate limit script. See `lua/shared/window.lua`. */
const RATE_LIMIT_KEYS = {
  limiter: lua.key,
  counters: lua.key,
  window: lua.key,
  expiries: lua.key,
  waiters: lua.key,
  minutes: lua.key,
};

/** The constants of the scripts that include `lua/shared/owners.lua`. */
const constants = { NO_LIMITS };

/** A number of requests, input tokens and output tokens. */
const AMOUNT = { requests: lua.number, input: lua.number, output: lua.number };

export type AmountReply = [requests: string, input: string, output: string];

/** The reply of `reserve.lua` for one request. */
export type ReserveReply =
  | [kind: 'granted', requests: string, input: string, output: string, waited: '0' | '1']
  | [kind: 'wait', constraint: Constraint, ms: string, askAgainMs: string]
  | [kind: 'oversized', constraint: Constraint, limit: string, asked: string]
  | [kind: 'blocked', ms: string, reason: string]
  | [kind: 'warming_up', ms: string]
  | [kind: 'paused' | 'unknown'];

export type StateReply = [
  limitsJson: string,
  lastMinute: AmountReply,
  lastDay: AmountReply,
  reservedInput: string,
  reservedOutput: string,
  inFlight: string,
  waiting: string,
  paused: '0' | '1',
  blockedMs: string,
  warmUpMs: string,
  /** The adaptive concurrency limit, or -1 if none applies. */
  window: string,
  /** Time until the next request or probe may start. */
  nextTryMs: string,
  /** The provider's error message for the current block, or ''. */
  reason: string,
  /** The provider's reported limits as `{name: {limit, remaining}}`, or ''. */
  providerJson: string,
  /** The error message of an expired block if no request has succeeded since, or ''. */
  lastReason: string,
  /** Time since that block ended. */
  endedMs: string,
];

export const reserveScript = luaScript(__dirname, 'reserve', {
  keys: { ...RATE_LIMIT_KEYS, learned: lua.list(lua.key) },
  args: {
    asks: lua.list({
      id: lua.text,
      tenant: lua.text,
      begun: lua.flag,
      ...AMOUNT,
      outputOnArrival: lua.number,
      leaseMs: lua.number,
      most: lua.number,
      behind: lua.number,
    }),
    declared: lua.list({ limits: lua.optional(lua.text), owner: lua.json<ModelOwner>() }),
  },
  constants,
  reply: lua.reply<[since: number[], results: ReserveReply[]]>(),
});

export const extendReservationScript = luaScript(__dirname, 'extendReservation', {
  keys: RATE_LIMIT_KEYS,
  args: {
    leaseMs: lua.number,
    reservations: lua.list({ id: lua.text, tenant: lua.text, ...AMOUNT }),
  },
  reply: lua.reply<ExtendResult[]>(),
});

export const reconcileReservationScript = luaScript(__dirname, 'reconcileReservation', {
  keys: { ...RATE_LIMIT_KEYS, learned: lua.key },
  args: {
    id: lua.text,
    tenant: lua.text,
    reservedInput: lua.number,
    reservedOutput: lua.number,
    requests: lua.optional(lua.number),
    input: lua.optional(lua.number),
    output: lua.optional(lua.number),
    result: lua.choice<'good' | 'failed' | 'refused'>(),
    reportedLimits: lua.optional(lua.text),
  },
  reply: lua.reply<EndResult>(),
});

export const releaseReservationScript = luaScript(__dirname, 'releaseReservation', {
  keys: RATE_LIMIT_KEYS,
  args: { id: lua.text },
  reply: lua.reply<EndResult>(),
});

export const reportUsageScript = luaScript(__dirname, 'reportUsage', {
  keys: RATE_LIMIT_KEYS,
  args: { id: lua.text, call: lua.text, ...AMOUNT },
  reply: lua.reply<ReportResult>(),
});

export const createRateLimitScript = luaScript(__dirname, 'createRateLimit', {
  keys: RATE_LIMIT_KEYS,
  args: {
    limits: lua.text,
    owner: lua.optional(lua.json<LimitsOwner>()),
    paused: lua.flag,
    ifThere: lua.choice<'keep' | 'update'>(),
    knowledge: lua.choice<'new' | 'lost' | 'unsure'>(),
  },
  constants,
  reply: lua.reply<[kind: 'created', warmUpMs: string] | [kind: 'updated' | 'exists']>(),
});

export const blockRateLimitScript = luaScript(__dirname, 'blockRateLimit', {
  keys: RATE_LIMIT_KEYS,
  args: { ms: lua.optional(lua.number), id: lua.text, reason: lua.text, overloaded: lua.flag },
  reply: lua.reply<string | -1>(),
});

export const pauseRateLimitScript = luaScript(__dirname, 'pauseRateLimit', {
  keys: RATE_LIMIT_KEYS,
  args: { action: lua.choice<'pause' | 'resume' | 'unblock' | 'unblock_long'>() },
  reply: lua.reply<-1 | 0 | 1>(),
});

export const readRateLimitScript = luaScript(__dirname, 'readRateLimit', {
  keys: RATE_LIMIT_KEYS,
  constants,
  reply: lua.reply<StateReply | []>(),
});

export const readOwnersScript = luaScript(__dirname, 'readOwners', {
  keys: RATE_LIMIT_KEYS,
  constants,
  reply: lua.reply<string>(),
});

export const removeLimitsScript = luaScript(__dirname, 'removeLimits', {
  keys: RATE_LIMIT_KEYS,
  args: { node: lua.optional(lua.text), setup: lua.optional(lua.text) },
  constants,
  reply: lua.reply<0 | 1>(),
});
