import type { Fields } from '../../base/core/fields';
import { providerAtHost } from './lookup';

/**
 * The kinds of paid provider API, which differ in how their usage is estimated before the request.
 *
 * | kind | examples | estimate |
 * |---|---|---|
 * | text | Chat Completions, Responses, Messages, generateContent, Interactions | from the prompt |
 * | embeddings | embeddings, embedContent | from the input |
 * | images | image generation and editing | none |
 * | other | audio, video, rerank, OCR, batches, runs of threads, proprietary APIs | none |
 */
export type ApiKind = 'text' | 'embeddings' | 'images' | 'other';

export interface PaidApi {
  readonly kind: ApiKind;
  /** The URL without the operation's path, credentials and query string. */
  readonly baseUrl: string;
  /** The model or Azure deployment, if the URL names it. */
  readonly model: string | undefined;
  /** The path segment, such as `batches`, under which costs are recorded if the request names no model. */
  readonly operation: string;
  /** The provider's name. Set only for a proprietary API. */
  readonly provider?: string;
}

/** Patterns for the path of a POST request. The first match applies. */
const OPERATIONS: readonly (readonly [RegExp, ApiKind | 'free' | 'unknown'])[] = [
  [/\/threads\/[^/]+\/messages$/, 'free'],
  [/\/threads\/(?:[^/]+\/)?runs$|\/submit_tool_outputs$/, 'other'],
  [/\/(?:agents|fim)\/completions$/, 'other'],
  // File search uploads cannot be metered: Gemini bills the indexing later, and one upload takes several requests.
  [/:(?:uploadToFileSearchStore|importFile)$/, 'unknown'],
  [/\/(?:chat\/)?completions$|\/(?:responses|messages|interactions)$/, 'text'],
  [/(?<=\/v1)\/agent$/, 'text'],
  [/\/api\/(?:chat|generate)$|\/v2\/chat$|:(?:generateContent|streamGenerateContent)$/, 'text'],
  [/\/(?:api\/)?embed(?:dings)?$|:(?:embedContent|batchEmbedContents)$/, 'embeddings'],
  [/\/images\/(?:generations|edits|variations)$/, 'images'],
  [/\/audio\/(?:speech|transcriptions|translations)$/, 'other'],
  [/\/videos(?:\/generations|\/[^/]+\/remix)?$|:predict(?:LongRunning)?$/, 'other'],
  [/\/batch(?:es|\/jobs)$|:(?:batchGenerateContent|asyncBatchEmbedContent)$/, 'other'],
  [/\/(?:rerank|ocr|responses\/compact|v1\/chat)$|:(?:streamR|r)awPredict$/, 'other'],
  // Endpoints of Anthropic's prompt tools, MiniMax and Alibaba.
  [/\/(?:experimental\/[a-z]+_prompt|image_generation|video_generation|t2a_v2)$/, 'other'],
  [/\/services\/aigc\/[^/]+\/[^/]+$/, 'other'],
  [/\/(?:count_tokens|input_tokens|tokenize|moderations|cancel)$/, 'free'],
  [/:(?:countTokens|cancel|fetchPredictOperation)$/, 'free'],
  [/\/(?:files|uploads?|assistants|threads|vector_stores|fileSearchStores)(?:\/|$)/, 'free'],
];

const MODEL_IN_PATH = /\/(?:models|deployments)\/([^/]+)$/;

/**
 * Classifies an HTTP request that goes to an AI provider's host or uses a provider's credential.
 *
 * @returns the paid API; `free` for uploads, token counting, listing and polling; or `unknown` if the request may be
 *   billed
 */
export function recognizeApi(method: string, url: URL): PaidApi | 'free' | 'unknown' {
  if (method.toUpperCase() !== 'POST') return 'free';
  const path = url.pathname.replace(/%3A/gi, ':').replace(/\/$/, '');
  const atHost = providerAtHost(url.hostname);
  const name = atHost?.proprietaryPaths?.exec(path)?.slice(1).find(Boolean);
  if (atHost && name) {
    const provider = atHost.name;
    return { kind: 'other', baseUrl: url.origin, model: undefined, operation: name, provider };
  }
  for (const [pattern, kind] of OPERATIONS) {
    const found = pattern.exec(path);
    if (!found) continue;
    if (kind === 'free' || kind === 'unknown') return kind;
    const base = path.slice(0, found.index);
    const operation = found[0].split(/[/:]/).at(-1) ?? '';
    return { kind, baseUrl: url.origin + base, model: MODEL_IN_PATH.exec(base)?.[1], operation };
  }
  // OpenAI's `/conversations` endpoint only stores messages, whereas Mistral's runs a model.
  const storesMessages = path.includes('/conversations') && atHost?.name !== 'mistral_ai';
  return storesMessages ? 'free' : 'unknown';
}

/** Paths that only LLM APIs have. */
const LLM_PATH =
  /\/chat\/completions\/?$|(?::|%3A)(?:(?:stream)?generate|(?:batch)?embed)Contents?$/i;
/** The fields in which a request carries the input of its model. */
const INPUT_FIELDS = ['messages', 'input', 'inputs', 'prompt', 'texts', 'documents', 'file'];

/**
 * Whether a POST request to a host that is not known as a provider runs a model. Paths such as `/messages` and
 * `/responses` also belong to chat and survey services, so there the body must name a model and its input.
 *
 * @param readBody called only if the path does not decide, because parsing a body is expensive
 */
export function isLlmRequest(url: URL, readBody: () => Fields): boolean {
  if (LLM_PATH.test(url.pathname)) return true;
  const api = recognizeApi('POST', url);
  if (typeof api === 'string') return false;
  const body = readBody();
  const namesModel = (api.model ?? body.model) !== undefined;
  // The fields of an upload cannot be listed, except for the model.
  const isUpload = url.pathname.includes('/audio/') || api.kind === 'images';
  return namesModel && (isUpload || INPUT_FIELDS.some((name) => name in body));
}
