import { countIn, type Fields, fieldsIn, firstIn, listIn, stringIn } from '../../base/core/fields';
import type { BilledOptions, HostedTool, Modality } from './llmRequest';

/**
 * Patterns for the names of tools that the LLM provider hosts. The name is normally the `type` of the tool definition.
 * Gemini uses the name as a key instead, as in `{ googleSearch: {} }`.
 */
const TOOLS: readonly (readonly [RegExp, HostedTool])[] = [
  [/^(openrouter:)?(web_search|x_search|google_?search)/i, 'webSearch'],
  [/^file_?search/i, 'fileSearch'],
  [/^code_?(interpreter|execution)/i, 'codeExecution'],
  [/^image_generation/, 'imageGeneration'],
];

/** Hosted tools without a fee, whose results are billed as input. */
const FETCHING_TOOLS = /^(mcp|web_fetch|url_?context)/i;

/** OpenAI's search models for Chat Completions. */
const SEARCH_MODELS = /-search-(preview|api)/;

/** xAI models whose reasoning tokens do not count towards the request's output token limit. */
const REASONING_BEYOND_MAXIMUM = /(^|\/)grok-(?!2|3(?!-mini)|.{0,200}non-reasoning)/;

/**
 * Returns the options that affect the cost of an LLM request. Supports the request bodies of all common LLM APIs.
 *
 * @param parts the content blocks of the request's messages
 */
export function readBilledOptions(
  model: string,
  body: Fields,
  parts: readonly unknown[],
): BilledOptions {
  const blocks = parts.map(fieldsIn);
  const tools = listIn(body.tools);
  const choices = firstIn([body.best_of, body.n, body.candidateCount], countIn) ?? 1;
  const outputs = [body.modalities, body.responseModalities, body.response_modalities]
    .flat()
    .map(String);
  const hasHiddenInput =
    Boolean(body.conversation ?? body.previous_response_id ?? body.previous_interaction_id) ||
    Boolean(fieldsIn(body.prompt).id) ||
    tools.some((tool) => FETCHING_TOOLS.test(typeOf(tool)));
  return {
    serviceTier: body.speed === 'fast' ? 'fast' : stringIn(body.service_tier),
    cacheTtl: cacheTtlOf([body, ...blocks, ...tools, ...listIn(body.system)]),
    choices: choices > 1 ? choices : undefined,
    inputModalities: modalitiesIn(blocks.flatMap(mediaTypesOf)),
    outputModalities: modalitiesIn(outputs),
    extraReasoning: extraReasoningOf(model, body),
    hasHiddenInput: hasHiddenInput || undefined,
    ...hostedToolsOf(model, body),
  };
}

const typeOf = (tool: Fields): string => stringIn(tool.type) ?? Object.keys(tool)[0] ?? '';

function hostedToolsOf(model: string, body: Fields): BilledOptions {
  const hosted = listIn(body.tools).flatMap((tool) => {
    const kind = TOOLS.find(([type]) => type.test(typeOf(tool)))?.[1];
    return kind ? [{ kind, limit: countIn(tool.max_uses) ?? Infinity }] : [];
  });
  const alwaysSearches =
    SEARCH_MODELS.test(model) ||
    body.web_search_options != null ||
    listIn(body.plugins).some(({ id }) => id === 'web');
  if (alwaysSearches) hosted.push({ kind: 'webSearch', limit: 1 });
  if (hosted.length === 0) return {};
  const ofTools = hosted.reduce((sum, { limit }) => sum + limit, 0);
  const limit = Math.min(ofTools, countIn(body.max_tool_calls) ?? Infinity);
  return {
    hostedTools: [...new Set(hosted.map(({ kind }) => kind))],
    maxToolCalls: limit === Infinity ? undefined : limit,
    alwaysSearches: alwaysSearches || undefined,
  };
}

/** Returns the longest prompt cache TTL requested through Anthropic's `cache_control` or Bedrock's `cachePoint`. */
function cacheTtlOf(holders: readonly Fields[]): BilledOptions['cacheTtl'] {
  const marks = holders.flatMap((holder) => holder.cache_control ?? holder.cachePoint ?? []);
  if (marks.length === 0) return undefined;
  return marks.some((mark) => fieldsIn(mark).ttl === '1h') ? '1h' : '5m';
}

/** Returns how many reasoning tokens may be billed on top of the output limit, as with Alibaba's `thinking_budget`. */
function extraReasoningOf(model: string, body: Fields): number | undefined {
  if (REASONING_BEYOND_MAXIMUM.test(model)) {
    return body.reasoning_effort === 'none' ? undefined : Infinity;
  }
  return countIn(body.thinking_budget) ?? (body.enable_thinking === true ? Infinity : undefined);
}

/**
 * Returns a content block's type and MIME type. n8n sends every binary file as an `image_url`, so the real type is read
 * from the data URL.
 */
function mediaTypesOf(block: Fields): string[] {
  const url = stringIn(fieldsIn(block.image_url).url ?? block.image_url);
  const ofUrl = url?.startsWith('data:') ? url.slice(0, 20) : undefined;
  return [ofUrl ?? block.type, block.mimeType, block.mime_type].flatMap(
    (each) => stringIn(each) ?? [],
  );
}

function modalitiesIn(types: readonly string[]): Modality[] | undefined {
  const found = (['audio', 'image', 'video'] as const).filter((modality) =>
    types.some((type) => type.toLowerCase().includes(modality)),
  );
  return found.length > 0 ? found : undefined;
}
