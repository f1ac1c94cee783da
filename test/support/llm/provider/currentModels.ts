import { type Fields, fieldsIn } from '../../../../src/base/core/fields';
import type { LlmRequest } from './request';

/*
 * The models that the examples may use, and the requests that their vendors reject. Each release compares this file
 * with the vendors' documentation, last on 2027-01-02.
 */

/** Returns the reason for HTTP 400, or undefined if the model accepts the request. */
type Rules = (request: LlmRequest, body: Fields) => string | undefined;

function unsupported(body: Fields, names: readonly string[]): string | undefined {
  const name = names.find((each) => body[each] != null);
  return name && `This model does not support ${name}.`;
}

const RULES: Readonly<Record<string, Rules>> = {
  // The rule for tools is from developers.openai.com/api/docs/models/gpt-6-luna. The rejected parameters are those
  // that users report for OpenAI's reasoning models.
  'gpt-6-luna'({ api, tools }, body) {
    const isChat = api === 'chat';
    const reasons = (isChat ? body.reasoning_effort : fieldsIn(body.reasoning).effort) !== 'none';
    if (isChat && reasons && tools.length > 0) {
      return 'Tools need the Responses API, or the reasoning effort "none".';
    }
    return unsupported(body, [
      'max_tokens',
      isChat ? 'reasoning' : 'reasoning_effort',
      ...(reasons ? ['temperature', 'top_p'] : []),
    ]);
  },
  // platform.claude.com/docs/en/models/haiku-5-5/whats-new-haiku-5-5
  'claude-haiku-5-5': (_request, body) =>
    unsupported(body, ['temperature', 'top_p', 'top_k']) ??
    unsupported(fieldsIn(body.thinking), ['budget_tokens']),
};

export const CURRENT_MODELS: readonly string[] = Object.keys(RULES);

/** Returns the error for a model that is not current, or for a request that its vendor would reject. */
export function findRejection(
  request: LlmRequest,
  body: unknown,
): { readonly status: number; readonly message: string } | undefined {
  const rules = RULES[request.model];
  if (!rules) return { status: 404, message: `${request.model} is not a current model.` };
  const message = rules(request, fieldsIn(body));
  return message ? { status: 400, message } : undefined;
}
