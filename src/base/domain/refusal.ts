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
