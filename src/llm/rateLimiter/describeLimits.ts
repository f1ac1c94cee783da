import { figure } from '../../base/core/format';
import type { RateLimitLimits } from '../../base/domain/rateLimits';

export const UNITS = {
  requests: 'requests',
  input: 'input tokens',
  output: 'output tokens',
  total: 'tokens',
};

/** Describes limits in words, such as "60 requests per minute, 4 concurrent". */
export function describeLimits(limits: RateLimitLimits): string {
  const amounts = (['minute', 'day'] as const).flatMap((span) =>
    Object.entries(limits[span]).map(
      ([amount, limit]) => `${figure(limit)} ${UNITS[amount as keyof typeof UNITS]} per ${span}`,
    ),
  );
  const parts = [
    ...amounts,
    limits.calls !== undefined && `${figure(limits.calls)} concurrent`,
    limits.tenantShare < 1 && `${Number((100 * limits.tenantShare).toFixed(1))}% per tenant`,
    limits.strict && 'strict',
    !limits.adaptive && 'no adaptive concurrency',
  ];
  return parts.filter(Boolean).join(', ') || 'Adaptive concurrency only';
}
