import type { IDataObject } from 'n8n-workflow';

import type { RateLimitLimits, RateLimitState } from '../../../../src/internal';
import { existingRateLimit, rateLimitOperation } from './rateLimitOperation';

/** Outputs the state of a rate limit, or `exists: false` if there is no rate limit with that name. */
export const getRateLimitOperation = rateLimitOperation({
  name: 'Get',
  action: 'Get rate limit',
  description: 'Get the limits of a model and their current usage',
  toolDescription:
    'Read how much of the limits of a model is used, and how many calls are waiting.',
  done: 'looked up',
  fields: { rateLimit: existingRateLimit },
  prepare: (_run, rateLimits) => async (_index, name) => {
    const state = await rateLimits.state(name);
    return { json: { rate_limit: name, exists: state !== undefined, ...(state && toJson(state)) } };
  },
});

function toJson(state: RateLimitState<RateLimitLimits>): IDataObject {
  const { limits, minute, day, reserved } = state;
  const hasDailyLimit = Object.values(limits.day).some((limit) => limit !== undefined);
  return {
    open: !state.paused && state.blockedMs === 0 && state.warmUpMs === 0,
    paused: state.paused,
    blocked_seconds: state.blockedMs / 1000,
    blocked_reason: state.blockedReason ?? null,
    next_try_seconds: state.nextTryMs / 1000,
    warm_up_seconds: state.warmUpMs / 1000,
    // Daily usage is tracked only if a daily limit is set.
    used: { minute: amounts(minute), day: hasDailyLimit ? amounts(day) : null },
    reserved: { input_tokens: reserved.input, output_tokens: reserved.output },
    calls_under_way: state.calls,
    max_concurrent_calls: state.window ?? limits.calls ?? null,
    waiting: state.waiting,
    provider: state.provider ? providerLimits(state.provider) : null,
    limits: {
      minute: amounts(limits.minute),
      day: amounts(limits.day),
      max_concurrent_calls: limits.calls ?? null,
      max_tenant_share_percent: limits.tenantShare * 100,
      safety_margin_seconds: limits.guardMs / 1000,
      adaptive: limits.adaptive !== null,
      strict: limits.strict,
    },
  };
}

/** Formats the per-minute limits and the remaining capacity that the provider reported. */
function providerLimits(limits: NonNullable<RateLimitState<unknown>['provider']>): IDataObject {
  const { requests, input, output, total } = limits;
  const part = (what: 'limit' | 'remaining') =>
    amounts({
      requests: requests?.[what],
      input: input?.[what],
      output: output?.[what],
      total: total?.[what],
    });
  return { minute: part('limit'), remaining: part('remaining') };
}

function amounts({ requests, input, output, total }: RateLimitLimits['minute']): IDataObject {
  return {
    ...(requests !== undefined && { requests }),
    ...(input !== undefined && { input_tokens: input }),
    ...(output !== undefined && { output_tokens: output }),
    ...(total !== undefined && { tokens: total }),
  };
}
