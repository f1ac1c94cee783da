import type { CountingOptions, LimitOptions } from './limits';
import type { ToolCall, Usage } from './reply';
import type { LlmRequest } from './request';

interface Aim {
  /** Share of requests that fail, from 0 to 1. */
  share?: number;
  /**
   * Sequence numbers of the requests that fail, starting at 1. Requests with an invalid API key or body are not
   * counted.
   */
  calls?: number[];
  /** Restricts the fault to these task IDs. Without `share` or `calls`, all their requests fail. */
  tasks?: string[];
  /** Restricts the fault to requests for these models. */
  models?: string[];
  /** Number of failures after which the same prompt succeeds. */
  times?: number;
}

/** An injected fault. */
export type Fault = Aim &
  (
    | { kind: 'status'; status: number; retryAfterSeconds?: number; message?: string }
    /**
     * Drops the connection, either before processing the request (`start`) or after processing and charging it
     * (`answer`).
     */
    | { kind: 'drop'; at: 'start' | 'answer' }
    /** Never responds, so the request hangs until the client disconnects. */
    | { kind: 'hang' }
  );

export interface ProviderOptions extends CountingOptions, LimitOptions {
  /** The Retry-After header of a 429: the time until capacity is free (`window`), or no header (`none`). */
  retryAfter: 'window' | 'none';
  /** Whether responses include the provider's rate limit headers. */
  rateHeaders: boolean;
  /** Time to first token, in ms. `tokensPerSecond` adds generation time on top. */
  latencyMs: number;
  /** Random variation of the latency, as a fraction from 0 to 1. */
  jitter: number;
  faults: Fault[];
  /** The only bearer token to accept. By default, any token is accepted. */
  apiKey?: string;
  /**
   * Serves only the models of `currentModels.ts`, by their vendors' rules, and with a reasoning item in the Responses
   * API. By default, any model accepts any request.
   */
  currentModels?: boolean;
  /** Compress responses other than streams when the client accepts gzip, as real providers do. */
  gzip?: boolean;
  /** The tool calls to respond with. An empty list gives a text response. */
  toolCalls?: ToolCall[] | ((request: LlmRequest) => ToolCall[]);
  answer?: (request: LlmRequest) => string;
  /** Changes the reported usage, which is otherwise computed from the text. */
  usage?: (request: LlmRequest, counted: Usage) => Usage;
  /** Delays the response until the returned promise resolves. */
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
