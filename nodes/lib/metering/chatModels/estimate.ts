import {
  type Fields,
  fieldsIn,
  firstIn,
  type ModelRequest,
  readBilledOptions,
  sum,
} from '../../../../src/internal';
import type { Message, StartParams } from '../../langchain/types';
import { charsOf, modelNameIn, tokensOf } from '../measure';

export { readUsage } from './usage';

/** The token overhead per message, as documented by OpenAI for its chat format. */
const PER_MESSAGE = 4;
/**
 * The estimated tokens per image or file. Providers count by size, which is unknown here; a 1024 x 1024 image takes 765
 * to 1,600 tokens.
 */
const PER_FILE = 1000;
const FILES = /image|audio|video|file|media|document/;

const OUTPUT_LIMITS = [
  'max_completion_tokens',
  'max_output_tokens',
  'max_tokens',
  'maxOutputTokens',
  'maxTokens',
  'num_predict',
  'numPredict',
];

export interface Estimating {
  readonly charsPerToken: number;
  readonly maxOutputTokens: number;
}

/**
 * Estimates a request's token usage before it is sent.
 *
 * @param given the chat messages, or the prompts of a text completion model
 * @param model the LangChain model, whose settings are the fallback for values missing from `params`
 */
export function readRequest(
  given: readonly (Message | string)[],
  params: StartParams | undefined,
  model: unknown,
  { charsPerToken, maxOutputTokens }: Estimating,
): ModelRequest {
  const settings = fieldsIn(model);
  // Merge the fields as LangChain does, so that the estimate matches the real request. A field in `invocation_params`
  // replaces the same field in the user's `modelKwargs`, even if the new value is undefined.
  const request = { ...fieldsIn(settings.modelKwargs), ...params?.invocation_params };
  const sources: Fields[] = [request, settings];
  const tools = [request.tools, request.functions].flatMap((each) =>
    Array.isArray(each) ? (each as unknown[]) : [],
  );
  const parts = given.flatMap(partsOf);
  const files = parts.filter(isFile);
  const texts = parts.filter((part) => !isFile(part));
  const chars = sum([...texts, ...tools].map((part) => charsOf(part, charsPerToken)));
  const messages = given.filter((message) => typeof message !== 'string');
  const maxOutput = firstIn(sources, (source) =>
    firstIn(OUTPUT_LIMITS, (name) => positive(source[name])),
  );
  const name = requestedModel(params, model);
  // n8n puts Anthropic's Prompt Caching setting in `invocationKwargs`. Whether it is actually sent depends on the
  // LangChain version.
  const caching = request.cache_control ?? fieldsIn(settings.invocationKwargs).cache_control;
  return {
    ...readBilledOptions(name, { ...request, cache_control: caching }, parts),
    model: name,
    input: tokensOf(chars, charsPerToken) + PER_MESSAGE * messages.length + PER_FILE * files.length,
    output: maxOutput ?? maxOutputTokens,
    maxOutput,
  };
}

function requestedModel(params: StartParams | undefined, model: unknown): string {
  const settings = fieldsIn(model);
  const sources = [params?.invocation_params, settings.modelKwargs, settings].map(fieldsIn);
  return firstIn(sources, modelNameIn) ?? 'unknown';
}

/** Returns the text parts, files and tool calls in a message. */
function partsOf(message: Message | string): unknown[] {
  return typeof message === 'string' ? [message] : [message.content, message.tool_calls].flat();
}

function isFile(part: unknown): boolean {
  const { text, type } = fieldsIn(part);
  return typeof text !== 'string' && typeof type === 'string' && FILES.test(type);
}

/** Returns a token limit only if it is positive, because n8n uses -1 for "no maximum". */
function positive(value: unknown): number | undefined {
  return typeof value === 'number' && Number.isFinite(value) && value >= 1
    ? Math.ceil(value)
    : undefined;
}
