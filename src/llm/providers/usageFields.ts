import { type Fields, fieldsIn, listIn } from '../../base/core/fields';

/* The fields of the providers' usage objects. A count in any other field makes a cost an estimate. */

/** The names that providers give to each count, or to each group of counts, that is priced. */
export const FIELDS = {
  input: [
    ...['input_tokens', 'promptTokens', 'prompt_tokens', 'inputTokens'],
    ...['prompt_eval_count', 'promptTokenCount', 'total_input_tokens'],
  ],
  output: [
    ...['output_tokens', 'completionTokens', 'completion_tokens', 'outputTokens'],
    ...['eval_count', 'candidatesTokenCount', 'total_output_tokens'],
  ],
  total: ['total_tokens', 'totalTokens', 'totalTokenCount'],
  inputDetails: [
    ...['input_tokens_details', 'input_token_details', 'prompt_tokens_details'],
    ...['promptTokensDetails', 'prompt_token_details', 'promptTokenDetails'],
    'input_tokens_by_modality',
  ],
  outputDetails: [
    ...['output_tokens_details', 'output_token_details', 'completion_tokens_details'],
    ...['candidatesTokensDetails', 'output_tokens_by_modality'],
  ],
  cacheDetails: ['cacheTokensDetails', 'cached_tokens_by_modality'],
  /** The count in an entry of Gemini's lists by modality. */
  ofModality: ['tokenCount', 'tokens'],
  /** Cached tokens that are included in the input count. They appear in the usage object or its input details. */
  cached: [
    ...['cached_tokens', 'cachedTokens', 'num_cached_tokens', 'numCachedTokens'],
    ...['prompt_cache_hit_tokens', 'cachedContentTokenCount', 'total_cached_tokens'],
  ],
  written: ['cache_write_tokens', 'cache_creation_tokens'],
  /** Anthropic and Bedrock report cache reads and writes separately, and exclude them from these input counts. */
  inputWithoutCache: ['input_tokens', 'inputTokens'],
  readBeside: ['cache_read_input_tokens', 'cacheReadInputTokens'],
  writtenBeside: ['cache_creation_input_tokens', 'cacheWriteInputTokens'],
  /** Gemini excludes the results of its hosted tools from the input count. */
  toolInput: ['toolUsePromptTokenCount', 'total_tool_use_tokens'],
  /** Gemini's Interactions API excludes reasoning from the output count. */
  thoughtsBeside: ['total_thought_tokens'],
  audioSeconds: ['seconds', 'prompt_audio_seconds', 'promptAudioSeconds'],
  pages: ['pages_processed'],
} as const;

/** Priced fields that have only one name, and are read where they are needed. */
const READ_BY_NAME = [
  ...['audio_tokens', 'image_tokens', 'video_tokens', 'cached_tokens_details', 'billed_units'],
  ...['cache_creation', 'cache_creation_token_details', 'ephemeral_1h_input_tokens'],
  ...['cacheDetails', 'server_tool_use', 'web_search_requests'],
];

/** Fields that are free, or that repeat or break down a priced count. Their contents do not affect the cost. */
const WITHOUT_EFFECT = [
  ...['text_tokens', 'reasoning_tokens', 'thinking_tokens', 'thoughtsTokenCount'],
  ...['accepted_prediction_tokens', 'rejected_prediction_tokens', 'prompt_cache_miss_tokens'],
  ...['ephemeral_5m_input_tokens', 'cacheReadInputTokenCount', 'cacheWriteInputTokenCount'],
  ...['toolUsePromptTokensDetails', 'tool_use_tokens_by_modality', 'web_fetch_requests'],
  ...['raw_prompt_token', 'model_invocation_token_counts', 'doc_size_bytes', 'request_count'],
  'ttl_30m_tokens',
];

/** Matches the names of timings, speeds and amounts of money, which are not counts. */
const NOT_A_COUNT = /(?:^|_)(?:time|timings?|latency|ms|per_sec(?:ond)?|rate|cost)(?:_|$)/;

/** Some SDKs convert field names to camel case. */
const snakeCase = (name: string) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

const READ = new Set([...Object.values(FIELDS).flat(), ...READ_BY_NAME]);
const IGNORED = new Set(WITHOUT_EFFECT.map(snakeCase));

/** Whether an entry of Anthropic's `iterations` is billed on top of the usage object's own counts. */
export const isExtraStep = ({ type }: Fields): boolean =>
  type === 'compaction' || type === 'advisor_message';

/** Whether an entry of Gemini's `grounding_tool_count` counts web searches. */
export const isGoogleSearch = ({ type }: Fields): boolean => type === 'google_search';

/** Whether a usage object has a count above 0 that is not priced, and that the provider may therefore bill unseen. */
export function hasUnreadCount({
  iterations,
  grounding_tool_count: grounding,
  ...usage
}: Fields): boolean {
  const isKnownStep = (step: Fields) => step.type === 'message' || isExtraStep(step);
  return (
    hasUnread(usage, true) ||
    listIn(iterations).some((step) => hasUnread(step, isKnownStep(step))) ||
    listIn(grounding).some((tool) => !isGoogleSearch(tool) && hasUnread(tool, false))
  );
}

/** Limits the recursion, because the response comes from outside. No provider nests its counts this deeply. */
const MAX_DEPTH = 8;

/** @param isRead whether `value` and all the fields that contain it are read */
function hasUnread(value: unknown, isRead: boolean, depth = 0): boolean {
  if (typeof value === 'number') return value > 0 && !isRead;
  if (depth === MAX_DEPTH) return true;
  if (Array.isArray(value)) return value.some((entry) => hasUnread(entry, isRead, depth + 1));
  return Object.entries(fieldsIn(value)).some(([field, inner]) => {
    const name = snakeCase(field);
    if (IGNORED.has(name) || NOT_A_COUNT.test(name)) return false;
    return hasUnread(inner, isRead && READ.has(field), depth + 1);
  });
}
