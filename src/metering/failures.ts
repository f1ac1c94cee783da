import { DAY_MS } from '../core/time';
import { classifyError } from '../domain/failures';
import type { RunError } from '../domain/outcome';
import type { BlockReason } from '../rateLimiter/rateLimits';

/**
 * What the error of an LLM request means for its rate limit and its cost.
 *
 * | kind | when | rate limit | cost |
 * |---|---|---|---|
 * | refused | the provider accepts no requests for now | blocked for the time that it asks for | 0 |
 * | not_sent | the provider was never reached | the reservation is released | not booked |
 * | rejected | the provider rejected this request | counts the request, but no tokens | 0 |
 * | unknown | everything else | the reservation counts | as reported; else see `mayBeBilled` |
 */
export type Failure =
  | {
      readonly kind: 'refused';
      readonly ms: number | undefined;
      readonly why: BlockReason;
      /** A 429 or its equivalent, which ends by itself. Not an outage, and not a lack of credit. */
      readonly isRateLimit: boolean;
    }
  | { readonly kind: 'not_sent' | 'rejected' }
  | {
      readonly kind: 'unknown';
      /** The provider may have finished the response: a timeout, a lost connection, an abort. Then the estimate counts. */
      readonly mayBeBilled: boolean;
    };

/** A request whose outcome was never reported. */
export const CUT_OFF: Failure = { kind: 'unknown', mayBeBilled: true };

const REJECTED = [400, 401, 402, 403, 404, 413, 422];
/** A proxy stopped waiting, while the provider behind it may have gone on. 524 is Cloudflare's. */
const TIMEOUTS = [408, 504, 524];
const NEVER_REACHED =
  /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|UND_ERR_CONNECT_TIMEOUT|(?=\w*CERT)\w+|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$/;
/** For refusals without a stated end, such as a lack of credit. Single requests probe, and the first success ends it. */
const CLOSED_MS = DAY_MS;

export function failureOf(error: RunError): Failure {
  const { refusal, httpStatus, code = '', message: reason, retryAfterMs: ms } = error;
  switch (classifyError(error, REJECTED)) {
    case 'rate_limited': {
      const overloaded = refusal === 'overloaded';
      const isRateLimit = !overloaded || httpStatus === 429;
      return { kind: 'refused', ms, why: { reason, overloaded }, isRateLimit };
    }
    case 'closed':
      return { kind: 'refused', ms: ms || CLOSED_MS, why: { reason }, isRateLimit: false };
    case 'non_retryable':
      return { kind: 'rejected' };
    case 'retryable':
      if (httpStatus === undefined)
        return NEVER_REACHED.test(code) ? { kind: 'not_sent' } : CUT_OFF;
      return { kind: 'unknown', mayBeBilled: TIMEOUTS.includes(httpStatus) };
  }
}
