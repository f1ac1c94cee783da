import type { CountsAs, Refused } from './limits';

export interface ErrorBody {
  error: { message: string; type: string; param: null; code: string | null };
}

export function errorBody(message: string, type: string, code: string | null = null): ErrorBody {
  return { error: { message, type, param: null, code } };
}

export function unknownPath(method: string, path: string): ErrorBody {
  return errorBody(`Invalid URL (${method} ${path})`, 'invalid_request_error');
}

const WORDS = {
  requests: 'requests per min (RPM)',
  total: 'tokens per min (TPM)',
  input: 'input tokens per min',
  output: 'output tokens per min',
  calls: 'concurrent requests',
};

/** Builds a 429 body in the real provider's wording, because some clients parse the retry delay from the message. */
export function limitReached(model: string, refused: Refused, countsAs: CountsAs): ErrorBody {
  if (countsAs === 'azure') return azureLimitReached(refused);
  const figures = `Limit ${refused.limit}, Used ${refused.used}, Requested ${refused.requested}.`;
  const type = refused.by === 'total' ? 'tokens' : 'requests';
  const message =
    refused.retryAfterMs === undefined
      ? `Request too large for ${model} on ${WORDS[refused.by]}: ${figures}`
      : `Rate limit reached for ${model} on ${WORDS[refused.by]}: ${figures} ` +
        `Please try again in ${(refused.retryAfterMs / 1000).toFixed(3)}s.`;
  return errorBody(message, type, 'rate_limit_exceeded');
}

/** A content filter error, which is permanent: retrying does not help. */
const flagged = errorBody(
  'Invalid prompt: your prompt was flagged as potentially violating our usage policy. Please try again with a different prompt.',
  'invalid_request_error',
  'invalid_prompt',
);

export function injected(status: number, rateLimitMessage = 'Rate limit reached.'): ErrorBody {
  if (status === 429) return errorBody(rateLimitMessage, 'requests', 'rate_limit_exceeded');
  if (status === 400) return flagged;
  const message = 'The server had an error while processing your request. Sorry about that!';
  return errorBody(message, status >= 500 ? 'server_error' : 'invalid_request_error');
}

const ANTHROPIC_TYPES: Readonly<Record<number, string>> = {
  400: 'invalid_request_error',
  401: 'authentication_error',
  404: 'not_found_error',
  429: 'rate_limit_error',
  529: 'overloaded_error',
};

/** Converts an OpenAI-style error to Anthropic's format. */
export function anthropicError(status: number, { error }: ErrorBody): unknown {
  const type = ANTHROPIC_TYPES[status] ?? 'api_error';
  return { type: 'error', error: { type, message: error.message } };
}

const GEMINI_STATUSES: Readonly<Record<number, string>> = {
  400: 'INVALID_ARGUMENT',
  404: 'NOT_FOUND',
  429: 'RESOURCE_EXHAUSTED',
  503: 'UNAVAILABLE',
};

/** Converts an OpenAI-style error to Gemini's format, which carries the retry delay in the body. */
export function geminiError(code: number, { error }: ErrorBody, retryAfter?: string): unknown {
  const retryInfo = {
    '@type': 'type.googleapis.com/google.rpc.RetryInfo',
    retryDelay: `${retryAfter}s`,
  };
  const status = GEMINI_STATUSES[code] ?? 'INTERNAL';
  return {
    error: { code, message: error.message, status, ...(retryAfter && { details: [retryInfo] }) },
  };
}

/** Builds Azure's 429 body, which gives the retry delay in whole seconds and uses the HTTP status as the error code. */
function azureLimitReached({ by, retryAfterMs = 0 }: Refused): ErrorBody {
  const what = by === 'total' ? 'token' : 'call';
  const message =
    `Requests to the ChatCompletions_Create Operation have exceeded the ${what} rate limit of your current tier. ` +
    `Please retry after ${Math.ceil(retryAfterMs / 1000)} seconds.`;
  return errorBody(message, '', '429');
}
