import {
  type CallUsage,
  failureInBody,
  type Fields,
  fieldsIn,
  firstIn,
  type FoldedResponse,
  messageOf,
  type ModelRequest,
  readCharges,
  readReportedTokens,
  ResponseUsage,
} from '../../../../src/internal';
import type { Generation, LlmResult } from '../../langchain/types';
import type { CaughtFailure } from '../llmRequest';
import { charsOf, modelNameIn, tokensOf } from '../measure';
import type { ObservedCall } from '../responseHeaders';

/**
 * Returns a request's token usage as reported by the provider. If none was reported, falls back to the original prompt
 * estimate and the length of the response text. Must run before any `await`, because n8n's own callback then removes
 * the messages from the result.
 */
export function readUsage(
  result: LlmResult,
  request: ModelRequest,
  charsPerToken: number,
  observed?: ObservedCall,
): CallUsage {
  const generations = (result.generations ?? []).flat();
  const { raw, response } = observed ?? {};
  const usages = [fieldsIn(raw?.usage), ...usagesOf(result, generations)];
  const charges = readCharges({
    usages,
    // Prefer the provider's raw response to LangChain's metadata. For a stream, LangChain corrupts the metadata by
    // concatenating values that repeat in each event.
    response: raw?.model
      ? raw
      : new ResponseUsage().add(generations[0]?.message?.response_metadata),
    headers: response && response.status < 400 ? response.headers : undefined,
  });
  const tokens = readReportedTokens(usages) ?? estimate(result, request, charsPerToken);
  return { ...tokens, ...charges };
}

function estimate(result: LlmResult, request: ModelRequest, charsPerToken: number): CallUsage {
  const ofLangChain = readReportedTokens([
    fieldsIn(fieldsIn(result.llmOutput).estimatedTokenUsage),
  ]);
  if (ofLangChain) return { ...ofLangChain, by: 'estimate' };
  const chars = (result.generations ?? [])
    .flat()
    .reduce((sum, each) => sum + lengthOf(each, charsPerToken), 0);
  const estimated = { input: request.input, by: 'estimate' } as const;
  return chars === 0 ? estimated : { ...estimated, output: tokensOf(chars, charsPerToken) };
}

/**
 * Returns the error and the reported usage of a failed request.
 *
 * @param thrown what the model has thrown, if anything. LangChain ignores the `response.failed` event of a stream
 */
export function readFailure(
  thrown: unknown,
  raw: FoldedResponse | undefined,
): Pick<CaughtFailure, 'error' | 'used'> {
  const outer = fieldsIn(thrown);
  const { response, completion, error: inner, cause, status, headers } = outer;
  // The SDKs of OpenAI and Anthropic throw a stream's error event instead of passing it on. That error has
  // the headers of the response, but no status.
  const inBody = raw?.error ?? (status === undefined && headers ? inner : undefined);
  if (raw && inBody) {
    const message = thrown === undefined ? undefined : messageOf(thrown);
    return failureInBody(inBody, usageIn(raw), message);
  }
  // An error can carry usage, for example when a structured response hit the token limit.
  const bodies = [outer, response, fieldsIn(response).data, completion, inner, cause];
  return { error: thrown, used: firstIn(bodies, (body) => usageIn(new ResponseUsage().add(body))) };
}

function usageIn(response: ResponseUsage): CallUsage | undefined {
  const usages = [response.usage];
  const tokens = readReportedTokens(usages);
  return tokens && { ...tokens, ...readCharges({ usages, response }) };
}

/** Returns the model name reported in the response. */
export function respondingModel(result: LlmResult, observed?: ObservedCall): string | undefined {
  const [first] = (result.generations ?? []).flat();
  const sources = [first?.message?.response_metadata, first?.generationInfo].map(fieldsIn);
  return observed?.raw?.model ?? firstIn(sources, modelNameIn);
}

/**
 * Collects the usage objects from all places where LangChain models put them, most reliable first. Streamed responses
 * have usage only on the message.
 */
function usagesOf(result: LlmResult, generations: readonly Generation[]): Fields[] {
  const output = fieldsIn(result.llmOutput);
  return [
    ...generations.map(({ message }) => asOpenAiUsage(fieldsIn(message?.usage_metadata))),
    output.tokenUsage,
    output.usage,
    ...generations.flatMap(({ message, generationInfo }) => {
      const metadata = fieldsIn(message?.response_metadata);
      const ofStream = fieldsIn(metadata.metadata).usage;
      return [metadata.tokenUsage, metadata.usage, ofStream, metadata, generationInfo];
    }),
  ].map(fieldsIn);
}

function asOpenAiUsage(usage: Fields): Fields {
  const detailsOf = (details: Fields) => ({
    cached_tokens: details.cache_read,
    cache_write_tokens: details.cache_creation,
    audio_tokens: details.audio,
    image_tokens: details.image,
    video_tokens: details.video,
  });
  return {
    ...usage,
    input_tokens_details: detailsOf(fieldsIn(usage.input_token_details)),
    output_tokens_details: detailsOf(fieldsIn(usage.output_token_details)),
  };
}

function lengthOf({ text, message }: Generation, charsPerToken: number): number {
  const calls = Array.isArray(message?.tool_calls) ? message.tool_calls : [];
  const response = text || (typeof message?.content === 'string' ? message.content : '');
  return (
    charsOf(response, charsPerToken) + (calls.length === 0 ? 0 : charsOf(calls, charsPerToken))
  );
}
