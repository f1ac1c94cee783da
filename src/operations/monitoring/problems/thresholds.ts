import { z } from 'zod/v4';

import { rateLimitNameSchema } from '../../../base/domain/rateLimits';
import { amqpName } from '../../../base/domain/settings';
import { DAY_MS, HOUR_MS } from '../../../base/core/time';
import { integer } from '../../../base/core/validation';

/**
 * The default for how long a problem must last before its alert fires, in ms.
 *
 * With this default, short pauses after HTTP 429 are an exception. They raise an alert only if they keep recurring for
 * five minutes (`LONG_STREAK_MS` in limits.ts).
 */
export const DEFAULT_BEGIN_MS = 30_000;

const upToOneDay = integer(0, DAY_MS);

/** What the rules watch, and their thresholds. */
export const thresholdsSchema = z.object({
  /**
   * Queues to watch. An empty list watches every queue in the virtual host that a trigger has registered in this Redis.
   */
  queues: z.array(amqpName).max(200).default([]),
  /** Rate limits to watch. An empty list watches all rate limits. */
  rateLimits: z.array(rateLimitNameSchema).max(200).default([]),
  /** Poll interval in ms, from 1 s to 1 h. */
  everyMs: integer(1000, HOUR_MS).default(15_000),
  /**
   * How long a problem must last before its alert fires, in ms, up to 24 h. Some alerts, such as `dead_letters`, fire
   * at once.
   */
  beginMs: upToOneDay.default(DEFAULT_BEGIN_MS),
  /** How long a problem must be absent before its alert is resolved, in ms, up to 24 h. */
  endMs: upToOneDay.default(60_000),
  /** Threshold for `too_many_tasks`: the number of waiting tasks per queue, from 1 to 100 million. */
  depth: integer(1, 100_000_000).default(1000),
  /** Threshold for `tasks_too_old` in ms, from 1 s to 90 days. */
  ageMs: integer(1000, 90 * DAY_MS).default(HOUR_MS),
  /**
   * An alert resolves once the measured value falls to this fraction of the alert's threshold. The range is 0.1 to 1.
   * Applies to `too_many_tasks`, `tasks_too_old` and, for daily limits only, `rate_limit_used_up`.
   */
  endBelow: z.number().min(0.1).max(1).default(0.8),
  /**
   * The `dead_letters` alert resolves after this many ms without a new dead letter, or when the dead-letter queue is
   * empty.
   */
  quietMs: upToOneDay.default(600_000),
  /** The `stalled` alert fires after this many ms without progress. It should exceed the longest execution. */
  stalledMs: upToOneDay.default(1_800_000),
  /** `rate_limit_used_up` fires once a per-minute limit has kept requests waiting for this many ms. */
  fullMs: upToOneDay.default(900_000),
});

export type Thresholds = z.infer<typeof thresholdsSchema>;

export const DEFAULT_THRESHOLDS = thresholdsSchema.parse({});
