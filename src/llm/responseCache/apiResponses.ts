import { type Fields, fieldsIn, listIn, stringIn } from '../../base/core/fields';
import { isObject, jsonIn } from '../../base/core/json';
import { FoldedResponse } from '../providers/foldedResponse';
import type { CallUsage } from '../providers/llmRequest';
import type { ApiKind } from '../providers/providerApis';
import { readCharges, readEmbeddingsTokens, readReportedTokens } from '../providers/providerUsage';
import type { PlainResponse, ResponseFacts } from './storedResponses';

/* Parses responses from the provider APIs that `recognizeApi` identifies. */

/**
 * Parses a JSON response body. A stream (server-sent events, JSON lines or Gemini's array) yields an array of events.
 */
export function parseResponseBody(text: string): unknown {
  const eventIn = (line: string) => {
    const json = (line.startsWith('data:') ? line.slice('data:'.length) : line).trim();
    return json.startsWith('{') ? (jsonIn(json) ?? []) : [];
  };
  // Keep indented JSON together: that is how Gemini appends an error to a stream of events.
  return jsonIn(text) ?? text.split(/\n(?![ }])/).flatMap(eventIn);
}

export interface ReportedUsage {
  /** The token counts, or undefined if the provider reported none. */
  readonly tokens: CallUsage | undefined;
  readonly charges: ReturnType<typeof readCharges>;
  readonly model: string | undefined;
  /** The error that the body or one of its events reports. */
  readonly error?: unknown;
}

/**
 * Extracts the token counts, charges, model name and error from a provider's response.
 *
 * @param body the result of `parseResponseBody`
 */
export function usageOfBody(
  kind: ApiKind,
  body: unknown,
  headers?: ReadonlyMap<string, string>,
): ReportedUsage {
  const events = listIn([body].flat());
  const response = new FoldedResponse();
  for (const event of events) response.add(event);
  const { usage, model, error } = response;
  const last = events.at(-1) ?? {};
  // Also look in Cohere's `billed_units`, and at the top level of the body, where Ollama puts its counts.
  const billed = [usage, last.meta, fieldsIn(last.delta).usage].map(
    (at) => fieldsIn(at).billed_units,
  );
  const usages = [usage, ...billed, last].map((one) => completed(kind, fieldsIn(one)));
  const tokens =
    kind === 'embeddings'
      ? readEmbeddingsTokens(usages, last, headers)
      : readReportedTokens(usages);
  const charges = readCharges({ usages: [usage], response, headers });
  const pages = tokens?.units?.pages;
  const isAnnotated = tokens && pages && hasAnnotations(last);
  return {
    tokens: isAnnotated ? { ...tokens, units: { annotatedPages: pages } } : tokens,
    charges,
    model,
    error,
  };
}

/** Mistral's OCR bills all pages at a higher rate if it annotates the document or its images. */
const hasAnnotations = ({ document_annotation: ofDocument, pages }: Fields): boolean =>
  Boolean(ofDocument) ||
  listIn(pages).some(({ images }) => listIn(images).some((image) => image.image_annotation));

/** Adds the count that an image API leaves implicit: its output is image tokens. */
const completed = (kind: ApiKind, usage: Fields): Fields =>
  kind === 'images'
    ? { output_tokens_details: { image_tokens: usage.output_tokens }, ...usage }
    : usage;

const TOOL_CALLS: readonly unknown[] = ['function_call', 'custom_tool_call', 'tool_use'];

/** Extracts the text, tool calls and finish reasons from a text API's response or from one stream event. */
export function factsOfBody(body: unknown): ResponseFacts {
  const fields = fieldsIn(body);
  const choices = listIn(fields.choices ?? fields.candidates ?? [fields]);
  const messages = choices.map((choice) => fieldsIn(choice.message ?? choice.delta ?? choice));
  const parts = messages.flatMap((message) => [
    { text: stringIn(message.content) ?? message.text ?? message.response },
    ...listIn(fieldsIn(message.content).parts ?? message.content),
    ...listIn(message.output).flatMap((item) => [item, ...listIn(item.content)]),
  ]);
  const finishReasons = choices.flatMap(
    (one) =>
      stringIn(
        one.finish_reason ?? one.finishReason ?? one.stop_reason ?? one.done_reason ?? one.status,
      ) ?? [],
  );
  return {
    text: parts.map(({ text }) => stringIn(text) ?? '').join(''),
    callsTools:
      messages.some((message) => listIn(message.tool_calls).length > 0) ||
      parts.some((part) => TOOL_CALLS.includes(part.type) || part.functionCall !== undefined),
    finishReasons,
    isFaulty:
      finishReasons.length === 0 ||
      [...messages, ...parts].some((one) => one.refusal ?? one.inlineData ?? one.images),
    finalText: undefined,
  };
}

/**
 * Fields in which OpenAI's Responses API echoes the request. They are blanked before caching, because prompts are never
 * stored.
 */
const ECHOED = [
  ...['instructions', 'tools', 'prompt', 'text', 'metadata'],
  ...['user', 'safety_identifier', 'prompt_cache_key'],
];

/** Converts a response body to its cached form. Returns undefined for a stream or a response that embeds its prompt. */
export function storedBody(body: unknown, request: Fields): PlainResponse | undefined {
  // Do not cache an Ollama response with a `context` field: it holds the tokenised prompt, and prompts are never
  // stored.
  if (!isObject(body) || body.context !== undefined) return undefined;
  const echoed = Array.isArray(body.output) ? ECHOED.filter((name) => request[name] != null) : [];
  const blanks = echoed.map((name) => [name, null] as const);
  return { text: '', message: { body: { ...body, ...Object.fromEntries(blanks) }, echoed } };
}

export function restoredBody({ message }: PlainResponse, request: Fields): Fields {
  const echoes = (message.echoed as string[]).map((name) => [name, request[name] ?? null] as const);
  return { ...fieldsIn(message.body), ...Object.fromEntries(echoes) };
}

export function factsOfStored(kind: ApiKind, { message }: PlainResponse): ResponseFacts {
  if (kind !== 'embeddings') return factsOfBody(message.body);
  const { data, embedding, embeddings } = fieldsIn(message.body);
  const isFaulty = Object.keys(fieldsIn(data ?? embedding ?? embeddings)).length === 0;
  return { text: kind, callsTools: false, finishReasons: [], isFaulty, finalText: undefined };
}
