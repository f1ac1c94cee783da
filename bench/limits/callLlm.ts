import type { ProviderLimits } from '../../src/base/domain/reportedLimits';
import { readProviderLimits, waitInHeaders } from '../../src/llm/rateLimiter/providerHeaders';
import type { LlmScenario } from '../../test/support/llm/llmScenarios';

/** For each API, its URL path on the mock provider and its provider name in OpenTelemetry. */
const APIS = {
  openai: { path: '/v1/chat/completions', provider: 'openai' },
  sliding: { path: '/v1/chat/completions', provider: 'openai' },
  azure: { path: '/openai/deployments/stand-in/chat/completions', provider: 'azure.ai.openai' },
  xai: { path: '/v1/chat/completions', provider: 'x_ai' },
  anthropic: { path: '/v1/messages', provider: 'anthropic' },
};
/** Default for `max_tokens`, which Anthropic requires in every request. */
const ANTHROPIC_MAX = 4096;

export interface LlmAnswer {
  /** Token usage. Undefined if the provider rejected the request. */
  readonly usage?: { readonly input: number; readonly output: number };
  readonly retryAfterMs?: number | undefined;
  readonly provider: ProviderLimits | undefined;
}

/**
 * Sends one LLM request to the mock provider.
 *
 * @param url the mock provider's base URL, ending in `/v1`
 */
export async function callLlm(
  { countsAs, maxOutput }: LlmScenario,
  url: string,
  task: string,
): Promise<LlmAnswer> {
  const { path, provider: name } = APIS[countsAs];
  const sentAt = Date.now();
  const response = await fetch(new URL(path, url), {
    method: 'POST',
    body: JSON.stringify({
      model: 'stand-in',
      max_tokens: maxOutput ?? (countsAs === 'anthropic' ? ANTHROPIC_MAX : undefined),
      messages: [{ role: 'user', content: `task_id: ${task}` }],
    }),
  });
  const body = (await response.json()) as { usage: Readonly<Record<string, number>> };
  const headers = new Map(response.headers);
  const provider = readProviderLimits(name, headers, sentAt);
  if (response.status === 429) {
    return { provider, retryAfterMs: waitInHeaders(headers, Date.now()) };
  }
  if (!response.ok) throw new Error(`${response.status} ${JSON.stringify(body)}`);
  const { usage } = body;
  const input = usage.prompt_tokens ?? usage.input_tokens ?? 0;
  const output = usage.completion_tokens ?? usage.output_tokens ?? 0;
  return { provider, usage: { input, output } };
}
