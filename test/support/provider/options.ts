import type { CountingOptions, LimitOptions } from './limits';
import type { ToolCall, Usage } from './reply';
import type { LlmRequest } from './request';

interface Aim {
  /** Share of the calls that fail, 0 to 1. */
  share?: number;
  /** Numbers of the calls that fail, counted from 1. Calls with an invalid key or format are not counted. */
  calls?: number[];
  /** Only calls of these tasks. Without `share` and `calls`: all of them. */
  tasks?: string[];
  /** Only calls for these models. */
  models?: string[];
  /** Number of failures after which the same prompt succeeds. */
  times?: number;
}

/** An injected fault. */
export type Fault = Aim &
  (
    | { kind: 'status'; status: number; retryAfterSeconds?: number }
    /** `start`: before the call is processed. `answer`: after it was processed and charged. */
    | { kind: 'drop'; at: 'start' | 'answer' }
    /** No answer until the client disconnects. */
    | { kind: 'hang' }
  );

export interface ProviderOptions extends CountingOptions, LimitOptions {
  /** Value of Retry-After with HTTP 429: the time until there is capacity, or no header. */
  retryAfter: 'window' | 'none';
  /** Whether answers have the rate limit headers of the provider. */
  rateHeaders: boolean;
  /** Time until the first token, ms. With `tokensPerSecond` the whole answer takes longer. */
  latencyMs: number;
  /** Random variation of the latency, as a share of it, 0 to 1. */
  jitter: number;
  faults: Fault[];
  /** The only bearer token that is accepted. By default any is. */
  apiKey?: string;
  /** Compress responses other than streams when the client accepts gzip, as real providers do. */
  gzip?: boolean;
  /** Tool calls to answer with. With an empty list the answer is text. */
  toolCalls?: ToolCall[] | ((request: LlmRequest) => ToolCall[]);
  answer?: (request: LlmRequest) => string;
  /** Changes the reported usage, which is otherwise computed from the text. */
  usage?: (request: LlmRequest, counted: Usage) => Usage;
  /** The response is not sent before this promise resolves. */
  hold?: ((request: LlmRequest) => Promise<void>) | undefined;
}

export const defaultOptions: ProviderOptions = {
  countsAs: 'sliding',
  retryAfter: 'window',
  rateHeaders: true,
  latencyMs: 0,
  jitter: 0,
  faults: [],
};
