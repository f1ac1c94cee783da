import { formatDollars } from '../costs/format';
import { UTC } from '../costs/periods';
import type { BudgetUse } from '../costs/report';
import { type AlertCheck, compare, MONTHLY, type Subject, subjectOf } from './alertCheck';
import { DEFAULT_BEGIN_MS, type MonitorSettings } from './settings';
import {
  BUDGET_SHARE,
  type RateLimitFigures,
  type RateLimitSnapshot,
  usedLimits,
} from './snapshot';

/* The alert rules of rate limits and budgets. */

export function rateLimitChecks(
  rateLimit: RateLimitSnapshot,
  settings: MonitorSettings,
): AlertCheck[] {
  const { state } = rateLimit;
  if (!state) return [];
  return [
    blocked(rateLimit, state, settings),
    ...(['minute', 'day'] as const).flatMap((span) => usedUp(rateLimit, state, span, settings)),
  ];
}

export function missingRateLimit(name: string, isKnown: boolean): AlertCheck {
  return {
    ...subjectOf('rate_limit_blocked', name),
    condition: isKnown ? 'problem' : 'unknown',
    text: `Rate limit "${name}" does not exist. LLM requests that use it are waiting.`,
    hint: 'Create it with Rate Limit: Create or Update, or correct the name in Rate Limits.',
  };
}

/**
 * A block (a pause after HTTP 429) of up to this many ms is normal for a per-minute limit. By default it raises an
 * alert only if such blocks keep recurring for `LONG_STREAK_MS`.
 */
const SHORT_BLOCK_MS = 60_000;
const LONG_STREAK_MS = 5 * 60_000;
/**
 * HTTP 429 pauses a rate limit. After the pause, the limit still counts as blocked for this many ms, or until an LLM
 * request succeeds. Repeated short pauses therefore count as one long block, which raises an alert. A single short
 * pause raises no alert.
 */
const STREAK_GAP_MS = 3 * 60_000;

function blocked(
  { name, title }: RateLimitSnapshot,
  state: RateLimitFigures,
  { beginMs }: MonitorSettings,
): AlertCheck {
  const { paused, blockedMs, blockedReason, lastBlock } = state;
  const seconds = Math.ceil(blockedMs / 1000);
  const common = { ...subjectOf('rate_limit_blocked', name), value: seconds };
  if (paused) {
    const text = `Rate limit "${title}" is paused.`;
    return { ...common, condition: 'problem', text, hint: 'Resume it with Rate Limit: Resume.' };
  }
  const isBlocked = blockedMs > 0;
  const isInStreak = !isBlocked && lastBlock !== undefined && lastBlock.endedMs <= STREAK_GAP_MS;
  const isChosen = isBlocked && beginMs !== DEFAULT_BEGIN_MS;
  const found = isBlocked ? `is blocked for ${seconds} s` : 'is not blocked';
  return {
    ...common,
    condition: isBlocked || isInStreak ? 'problem' : 'ok',
    ...(blockedMs <= SHORT_BLOCK_MS && !isChosen && { beginMs: Math.max(beginMs, LONG_STREAK_MS) }),
    text: `Rate limit "${title}" ${isInStreak ? 'was blocked, and no request has succeeded since' : found}.`,
    hint: `The provider rejected a request: ${blockedReason ?? lastBlock?.reason ?? 'no reason given'}. Lower the limits to the provider's quota, check what else uses the same API key, or add credit. During a long block, single requests probe the provider, and the first success lifts the block.`,
  };
}

/** Usage above this fraction of a daily limit raises `rate_limit_used_up`. */
const DAY_SHARE = 0.9;
/**
 * A per-minute limit counts as exhausted if requests are waiting and at least this fraction is used. The fraction is
 * low because one large request may need more than the remaining capacity.
 */
const MINUTE_SHARE = 0.5;

function usedUp(
  { name, title }: RateLimitSnapshot,
  state: RateLimitFigures,
  span: 'minute' | 'day',
  { endBelow, fullMs }: MonitorSettings,
): AlertCheck[] {
  const [highest] = usedLimits(state, span)
    .map(({ amount, limit, used }) => ({ amount, share: used / limit }))
    .sort((one, other) => other.share - one.share);
  if (!highest) return [];
  const { amount, share } = highest;
  const percent = Math.round(share * 100);
  const common = {
    ...subjectOf('rate_limit_used_up', name, span),
    value: percent,
    text: `Rate limit "${title}" has used ${percent}% of its ${LABELS[amount]} per ${span}. Requests waiting: ${state.waiting}.`,
    hint: 'Raise the limit at the provider and in the rate limit, or send fewer tasks.',
  };
  if (span === 'day') {
    return [{ ...common, condition: compare(share, DAY_SHARE, endBelow), limit: DAY_SHARE * 100 }];
  }
  const condition = state.waiting > 0 && share >= MINUTE_SHARE ? 'problem' : 'ok';
  return [{ ...common, condition, limit: MINUTE_SHARE * 100, beginMs: fullMs }];
}

const LABELS = {
  requests: 'requests',
  input: 'input tokens',
  output: 'output tokens',
  total: 'tokens',
};

export function nameOfBudget({ name, tenant, period }: Subject): string {
  const budget = `${period ? 'Monthly budget' : 'Budget'} "${name}"`;
  return tenant === undefined ? budget : `${budget} of tenant "${tenant}"`;
}

/**
 * Checks whether a budget is nearly or fully exhausted. Both alerts fire without delay, because spending cannot fall
 * before the period ends.
 */
export function budgetChecks(use: BudgetUse): AlertCheck[] {
  const { budget, workflowId = '', tenant, isMonthly, timeZone = UTC, share, isUsedUp } = use;
  const name = tenant === undefined ? budget : `${budget}\n${tenant}`;
  const part = isMonthly ? workflowId + MONTHLY : workflowId;
  const usedUp = subjectOf('budget_used_up', name, part);
  const state = isUsedUp ? 'is exhausted' : 'is almost exhausted';
  const amounts = `${formatDollars(use.spent_usd)} of ${formatDollars(use.limit_usd)}`;
  const common = {
    value: Math.floor(share * 100),
    beginMs: 0,
    text: `${nameOfBudget(usedUp)} ${state}: ${amounts} spent ${isMonthly ? 'this month' : 'today'} (${timeZone}).`,
  };
  return [
    {
      ...subjectOf('budget_almost_used', name, part),
      ...common,
      // Once the budget is exhausted, `budget_used_up` takes over, and this alert neither fires nor resolves.
      condition: isUsedUp ? 'between' : 'problem',
      limit: BUDGET_SHARE * 100,
      hint: 'Review Costs in the dashboard, or raise the budget in the trigger or in Rate-Limited Chat Model before LLM requests are rejected.',
    },
    {
      ...usedUp,
      ...common,
      condition: isUsedUp ? 'problem' : 'ok',
      limit: 100,
      hint: `Affected tasks wait for the next ${isMonthly ? 'month' : 'day'} or are dead-lettered, depending on When Budget Is Exhausted. To continue now, raise the budget and replay the dead letters.`,
    },
  ];
}
