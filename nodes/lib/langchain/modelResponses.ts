import {
  type Fields,
  fieldsIn,
  listIn,
  type PlainResponse,
  type ResponseFacts,
  textOfContent,
} from '../../../src/internal';
import { wordingsOf } from '../n8nInternals/access/n8nTexts';
import type { LlmResult, StartParams } from './types';

/* Reads the responses of LangChain's chat models. Each provider's package reports the end of a response differently. */

const FINISH_REASON_FIELDS = [
  'finish_reason', // OpenAI and compatible servers, Groq, Vertex AI
  'finishReason', // Gemini, Mistral, Cohere
  'stop_reason', // Anthropic
  'stopReason', // Bedrock, in `messageStop` when streamed
  'done_reason', // Ollama
  'status', // OpenAI's Responses API
];

/**
 * These providers end every complete stream with a finish reason, so a stream without a reason was cut off. For
 * example, OpenAI's Responses API marks an incomplete stream with an event, but LangChain drops that event.
 */
const PROVIDERS_WITH_REASON: readonly unknown[] = ['openai', 'anthropic'];

/** Cohere and the Responses API repeat the prompt in these fields, and prompts must not be stored. */
const PROMPT_FIELDS = ['chatHistory', 'instructions', 'prompt', 'tools'];

export interface ReadResponse {
  readonly response: PlainResponse;
  readonly facts: ResponseFacts;
}

/**
 * Converts a LangChain result to a cacheable response, along with the facts that determine whether it may be reused.
 *
 * @returns undefined unless the result is a single message
 */
export function readResponse(
  { generations = [] }: LlmResult,
  params: StartParams | undefined,
): ReadResponse | undefined {
  const [generation, ...others] = generations.flat();
  const { toDict, concat } = fieldsIn(generation?.message);
  if (!generation || others.length > 0 || typeof toDict !== 'function') return undefined;
  const data = fieldsIn(fieldsIn((toDict as () => unknown).call(generation.message)).data);
  const metadata = { ...fieldsIn(generation.generationInfo), ...fieldsIn(data.response_metadata) };
  const message = {
    ...data,
    additional_kwargs: withoutPrompt(fieldsIn(data.additional_kwargs)),
    response_metadata: withoutPrompt(metadata),
  };
  const response = { text: generation.text ?? '', message };
  const facts = factsOf(response);
  const isStreamed = typeof concat === 'function';
  const isCutOff =
    isStreamed &&
    facts.finishReasons.length === 0 &&
    (PROVIDERS_WITH_REASON.includes(metadata.model_provider) ||
      mayHaveReachedMaximum(data, params));
  return { response, facts: { ...facts, isFaulty: facts.isFaulty || isCutOff } };
}

export function factsOf({ text: generated, message }: PlainResponse): ResponseFacts {
  const metadata = fieldsIn(message.response_metadata);
  const extra = fieldsIn(message.additional_kwargs);
  const toolCalls = listIn(message.tool_calls);
  const callsTools = toolCalls.length > 0 || Boolean(extra.function_call);
  const finalCall = toolCalls.find(({ name }) => wordingsOf('finalTool').includes(name as string));
  const text = textOfContent(message.content) || (Array.isArray(message.content) ? '' : generated);
  return {
    text,
    callsTools,
    finishReasons: [metadata, fieldsIn(metadata.messageStop), extra]
      .flatMap((fields) => FINISH_REASON_FIELDS.map((name) => fields[name]))
      .filter((reason): reason is string => typeof reason === 'string' && reason !== ''),
    isFaulty:
      Boolean(extra.refusal) ||
      listIn(message.content).some(({ type }) => type === 'refusal') ||
      listIn(message.invalid_tool_calls).length > 0,
    finalText: finalCall ? JSON.stringify(finalCall.args ?? {}) : callsTools ? undefined : text,
  };
}

/**
 * Infers from the token count whether a response may have hit the output limit. Needed for Mistral, whose streams lose
 * the finish reason.
 */
function mayHaveReachedMaximum(message: Fields, params: StartParams | undefined): boolean {
  const { maxTokens, max_tokens } = fieldsIn(params?.invocation_params);
  const maximum = Number(maxTokens ?? max_tokens);
  const { output_tokens: output = Infinity } = fieldsIn(message.usage_metadata);
  return maximum > 0 && Number(output) >= maximum;
}

const withoutPrompt = (fields: Fields): Fields =>
  Object.fromEntries(Object.entries(fields).filter(([name]) => !PROMPT_FIELDS.includes(name)));
