import { DAY_MS } from '../../base/core/time';
import type { RunError } from '../../base/domain/outcome';
import { classifyError } from '../../base/failures/classify';
import type { BlockReason } from '../../llm/rateLimiter/rateLimits';

/**
 * Classifies a failed LLM request by its effect on the rate limit and on the recorded cost.
 *
 * | kind | when | rate limit | cost |
 * |---|---|---|---|
 * | refused | the provider is temporarily rejecting all requests | blocked for the requested retry delay, unless only the Flex tier is full | as reported; otherwise 0 |
 * | not_sent | the provider was never reached | the reservation is released | not recorded |
 * | rejected | the provider rejected this particular request | charged one request, but no tokens | as reported; otherwise 0 |
 * | unknown | everything else | charged as reserved | as reported; otherwise see `mayBeBilled` |
 */
export type Failure =
  | {
      readonly kind: 'refused';
      readonly ms: number | undefined;
      readonly why: BlockReason;
      /**
       * Whether this is HTTP 429 or an equivalent that clears by itself, as opposed to an outage or exhausted credit.
       */
      readonly isRateLimit: boolean;
    }
  | { readonly kind: 'not_sent' | 'rejected' }
  | {
      readonly kind: 'unknown';
      /**
       * Whether the provider may have completed the request (timeout, lost connection, abort). If so, the estimated
       * cost is recorded.
       */
      readonly mayBeBilled: boolean;
    };

/** A request whose outcome was never reported. */
export const CUT_OFF: Failure = { kind: 'unknown', mayBeBilled: true };

const REJECTED = [400, 401, 402, 403, 404, 413, 422];
/** Timeout statuses: a proxy gave up, but the provider may have kept processing. 524 is specific to Cloudflare. */
const TIMEOUTS = [408, 504, 524];
const NEVER_REACHED =
  /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|UND_ERR_CONNECT_TIMEOUT|(?=\w*CERT)\w+|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$/;
/**
 * How long to block the rate limit when credit is exhausted and the provider gives no retry time. A successful probe
 * request ends the block early.
 */
const OUT_OF_CREDIT_BLOCK_MS = DAY_MS;

export function failureOf(error: RunError): Failure {
  const { refusal, httpStatus, code = '', message: reason, retryAfterMs: ms } = error;
  switch (classifyError(error, REJECTED)) {
    case 'rate_limited': {
      const overloaded = refusal === 'overloaded';
      const isRateLimit = !overloaded || httpStatus === 429;
      return { kind: 'refused', ms, why: { reason, overloaded }, isRateLimit };
    }
    case 'closed':
      return {
        kind: 'refused',
        ms: ms || OUT_OF_CREDIT_BLOCK_MS,
        why: { reason },
        isRateLimit: false,
      };
    case 'non_retryable':
      return { kind: 'rejected' };
    case 'retryable':
      if (httpStatus === undefined)
        return NEVER_REACHED.test(code) ? { kind: 'not_sent' } : CUT_OFF;
      return { kind: 'unknown', mayBeBilled: TIMEOUTS.includes(httpStatus) };
  }
}
