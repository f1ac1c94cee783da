import { type ModelRequest, readBilledOptions } from '../../../src';
import { type Fields, fieldsOf, type Message, type StartParams } from '../../internals/langchain';
import { firstOf } from '../../shared/errors';
import { charsOf, modelNameIn, tokensOf } from '../measure';

export { readUsage } from './usage';

/** Tokens around each message, as OpenAI documents them for its chat format. */
const PER_MESSAGE = 4;
/**
 * Tokens of an image or a file. Providers count by its size, which is unknown here: an image of 1024 x 1024 has 765 to
 * 1,600.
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
 * Estimates a request before it is sent.
 *
 * @param given messages of a chat, or prompts of a model without chat
 * @param model has what the request leaves out
 */
export function readRequest(
  given: readonly (Message | string)[],
  params: StartParams | undefined,
  model: unknown,
  { charsPerToken, maxOutputTokens }: Estimating,
): ModelRequest {
  const settings = fieldsOf(model);
  // LangChain overwrites some entries of Extra Body, even with undefined. A maximum among them is never sent.
  const request = { ...fieldsOf(settings.modelKwargs), ...params?.invocation_params };
  const sources: Fields[] = [request, settings];
  const tools = [request.tools, request.functions].flatMap((each) =>
    Array.isArray(each) ? (each as unknown[]) : [],
  );
  const parts = given.flatMap(partsOf);
  const files = parts.filter(isFile);
  const texts = parts.filter((part) => !isFile(part));
  const chars = [...texts, ...tools].reduce<number>((sum, part) => sum + charsOf(part), 0);
  const messages = given.filter((message) => typeof message !== 'string');
  const maxOutput = firstOf(sources, (source) =>
    firstOf(OUTPUT_LIMITS, (name) => positive(source[name])),
  );
  const name = requestedModel(params, model);
  // Where n8n puts Anthropic's Prompt Caching. Whether it is sent depends on the version of LangChain.
  const caching = request.cache_control ?? fieldsOf(settings.invocationKwargs).cache_control;
  return {
    ...readBilledOptions(name, { ...request, cache_control: caching }, parts),
    model: name,
    input: tokensOf(chars, charsPerToken) + PER_MESSAGE * messages.length + PER_FILE * files.length,
    output: maxOutput ?? maxOutputTokens,
    maxOutput,
  };
}

export function requestedModel(params: StartParams | undefined, model: unknown): string {
  const settings = fieldsOf(model);
  const sources = [params?.invocation_params, settings.modelKwargs, settings].map(fieldsOf);
  return firstOf(sources, modelNameIn) ?? 'unknown';
}

/** The texts, files and calls of tools in a message. */
function partsOf(message: Message | string): unknown[] {
  return typeof message === 'string' ? [message] : [message.content, message.tool_calls].flat();
}

function isFile(part: unknown): boolean {
  const { text, type } = fieldsOf(part);
  return typeof text !== 'string' && typeof type === 'string' && FILES.test(type);
}

/** n8n uses -1 for "no maximum". */
function positive(value: unknown): number | undefined {
  return typeof value === 'number' && Number.isFinite(value) && value >= 1
    ? Math.ceil(value)
    : undefined;
}
