/**
 * The reasons for which a server may reject a well-formed request.
 *
 * | refusal | meaning | effect on the task |
 * |---|---|---|
 * | rate_limited | too many requests or tokens at the moment | retried later without using an attempt (snoozed) |
 * | overloaded | the server is overloaded | snoozed |
 * | closed | credits or a spend limit are exhausted, so all requests fail until someone fixes the account | snoozed, up to the maximum snooze time |
 * | too_large | this request alone exceeds a limit | dead-lettered, because waiting cannot help |
 */
export const REFUSALS = ['rate_limited', 'overloaded', 'closed', 'too_large'] as const;
export type Refusal = (typeof REFUSALS)[number];

/**
 * What a failure says about its cause. `failures/rules.ts` assigns one condition to each error. The conditions are the
 * refusals, and these:
 *
 * | condition | meaning | effect on the task |
 * |---|---|---|
 * | unauthorized | a login was rejected, or a grant has expired | like `unavailable` |
 * | unavailable | the server cannot be reached, or fails every request | retried at the failed node; counts toward an outage |
 * | transient | the server is up, but this request met a lock, a conflict or a time limit | retried at the failed node |
 * | final | the same input would fail again | dead-lettered |
 * | ordinary | anything else | retried from the trigger, unless its HTTP status is non-retryable |
 */
export const CONDITIONS = [
  ...REFUSALS,
  'unauthorized',
  'unavailable',
  'transient',
  'final',
  'ordinary',
] as const;
export type Condition = (typeof CONDITIONS)[number];

export const refusalIn = (condition: Condition): Refusal | undefined =>
  REFUSALS.find((refusal) => refusal === condition);
