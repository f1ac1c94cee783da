import {
  countIn,
  type Fields,
  fieldsIn,
  firstIn,
  listIn,
  MAX_COUNT,
  stringIn,
} from '../../base/core/fields';
import type { CallUsage, HostedTool, Modality, ModalityTokens } from './llmRequest';
import { FIELDS, hasUnreadCount, isExtraStep, isGoogleSearch } from './usageFields';

/*
 * Extracts token usage and charges from the responses of OpenAI, Anthropic, Gemini, Bedrock, Ollama and compatible
 * servers.
 */

/** Maps output item types of OpenAI's Responses API to hosted tools. */
const TOOL_CALLS = new Map<unknown, HostedTool>([
  ['web_search_call', 'webSearch'],
  ['file_search_call', 'fileSearch'],
  ['code_interpreter_call', 'codeExecution'],
  ['image_generation_call', 'imageGeneration'],
]);

export const LITELLM_COST_HEADER = 'x-litellm-response-cost';

/** xAI reports costs in "ticks". */
const TICKS_PER_DOLLAR = 1e10;

/** Collects the billing details of one response, from its body or from the events of its stream. Keeps no content. */
export class ResponseUsage {
  /** The provider's usage object. */
  usage: Fields = {};
  model: string | undefined;
  serviceTier: string | undefined;
  toolCalls: CallUsage['toolCalls'];

  /**
   * Merges in a response body or stream event. Streamed counts are cumulative, so later values replace earlier values.
   */
  add(bodyOrEvent: unknown): this {
    const body = unwrapped(bodyOrEvent);
    const usage = fieldsIn(
      body.usage ?? body.usageMetadata ?? body.usage_info ?? fieldsIn(body.x_groq).usage,
    );
    // Some servers send null or 0 for counts that a stream event does not report. Do not let those values overwrite
    // earlier counts.
    const reported = Object.entries(usage).filter(([name, value]) => value || !this.usage[name]);
    if (reported.length > 0) this.usage = { ...this.usage, ...Object.fromEntries(reported) };
    this.model = stringIn(body.model ?? body.modelVersion) ?? this.model;
    this.serviceTier =
      stringIn(body.service_tier ?? fieldsIn(body.serviceTier).type) ?? this.serviceTier;
    this.toolCalls = toolCallsOf(body, this.model) ?? this.toolCalls;
    return this;
  }
}

/**
 * Returns the response that a stream event wraps, or else the body or event itself. OpenAI's Responses API puts it in
 * `response`, Anthropic's first event in `message`, and Gemini's Interactions API in `interaction`.
 */
export function unwrapped(bodyOrEvent: unknown): Fields {
  const outer = fieldsIn(bodyOrEvent);
  const isEvent = typeof (outer.type ?? outer.event_type) === 'string';
  const wrapped = isEvent && (outer.response ?? outer.message ?? outer.interaction);
  return wrapped && typeof wrapped === 'object' ? fieldsIn(wrapped) : outer;
}

function toolCallsOf(body: Fields, model = ''): CallUsage['toolCalls'] {
  const calls: Partial<Record<HostedTool, number>> = {};
  for (const { type, status, action } of listIn(body.output)) {
    const tool = TOOL_CALLS.get(type);
    // Only successful searches are billed. The web search tool's other actions (opening a page, finding text in it) are
    // free.
    const isFree = status === 'failed' || (fieldsIn(action).type ?? 'search') !== 'search';
    if (tool && !isFree) calls[tool] = (calls[tool] ?? 0) + 1;
  }
  const queries = listIn(body.candidates).flatMap(({ groundingMetadata }) =>
    listIn(fieldsIn(groundingMetadata).webSearchQueries),
  );
  const counted = listIn(fieldsIn(body.usage).grounding_tool_count).find(isGoogleSearch);
  const searches = countIn(counted?.count) ?? queries.length;
  // For web search (grounding), Gemini 2 bills once per request, whereas later models bill each search query.
  if (searches > 0) calls.webSearch = model.includes('gemini-2') ? 1 : searches;
  return Object.keys(calls).length > 0 ? calls : undefined;
}

/** The parts of an LLM response that may contain billing data. */
export interface UsageSources {
  /** The response's usage objects, most reliable first. Each detail is read from the first object that has it. */
  readonly usages: readonly Fields[];
  readonly response?: Pick<ResponseUsage, 'serviceTier' | 'toolCalls'> | undefined;
  /** HTTP response headers, with lower-case names. */
  readonly headers?: ReadonlyMap<string, string> | undefined;
}

/**
 * Returns the tokens and other units that the provider reported, or undefined if there are none.
 *
 * @param usages see `UsageSources`. The first must be the provider's own, because it is checked for unknown counts
 */
export function readReportedTokens(usages: readonly Fields[]): CallUsage | undefined {
  const [own = {}] = usages;
  const units = unitsIn(own);
  const tokens = readTokens(usages) ?? (units && { input: 0, output: 0, by: 'provider' as const });
  if (!tokens) return undefined;
  const extra = listIn(own.iterations)
    .filter(isExtraStep)
    .flatMap((step) => {
      const used = readTokens([step]);
      return used ? [{ ...used, model: stringIn(step.model) }] : [];
    });
  return {
    ...tokens,
    ...(extra.length > 0 && sumOf([tokens, ...extra])),
    ...(units && { units }),
    ...(hasUnreadCount(own) && { isUncertain: true }),
  };
}

function sumOf(steps: readonly CallUsage[]): Partial<CallUsage> {
  const sum = (name: 'input' | 'cached' | 'written' | 'output') =>
    Math.min(
      steps.reduce((total, step) => total + (step[name] ?? 0), 0),
      MAX_COUNT,
    );
  const [input, output] = [sum('input'), sum('output')];
  return { input, output, cached: sum('cached'), written: sum('written'), steps };
}

function unitsIn(usage: Fields): CallUsage['units'] {
  const [audioSeconds, pages] = [countOf(usage, FIELDS.audioSeconds), countOf(usage, FIELDS.pages)];
  if (audioSeconds) return { audioSeconds };
  return pages ? { pages } : undefined;
}

function readTokens(usages: readonly Fields[]): CallUsage | undefined {
  const counts = firstIn(usages, readCounts);
  if (!counts) return undefined;
  const places = usages.flatMap((usage) => [...detailsOf(usage, FIELDS.inputDetails), usage]);
  const partOf = (names: readonly string[]) => firstIn(places, (at) => countOf(at, names));
  const [readBeside, writtenBeside] = [partOf(FIELDS.readBeside), partOf(FIELDS.writtenBeside)];
  // Anthropic and Bedrock exclude cached tokens from the input count, but a client library may already have added them.
  // Check for that, so that they are not counted twice.
  const excludesCache = usages.some(
    (usage) =>
      [FIELDS.readBeside, FIELDS.writtenBeside].some((names) => countOf(usage, names)) &&
      countOf(usage, FIELDS.inputWithoutCache) === counts.input,
  );
  const beside = excludesCache ? (readBeside ?? 0) + (writtenBeside ?? 0) : 0;
  const input = counts.input + beside + (partOf(FIELDS.toolInput) ?? 0);
  const cached = Math.min((readBeside || partOf(FIELDS.cached)) ?? 0, input);
  const written = Math.min((writtenBeside || partOf(FIELDS.written)) ?? 0, input - cached);
  const forHour = written > 0 ? firstIn(usages, writtenForHourIn) : undefined;
  const thoughts = partOf(FIELDS.thoughtsBeside) ?? 0;
  return {
    input,
    cached: cached || undefined,
    written: written || undefined,
    writtenForHour: forHour && Math.min(forHour, written),
    // Gemini and xAI bill reasoning as output, but count it only in the total.
    output: Math.min(Math.max(counts.output + thoughts, counts.total - input), MAX_COUNT),
    modalities: firstIn(usages, modalitiesIn),
    by: 'provider',
  };
}

/** For Cohere models, Bedrock reports the token count only in this header. */
const BEDROCK_TOKENS_HEADER = 'x-amzn-bedrock-input-token-count';

/** Like `readReportedTokens`, for an embeddings response. It has no output, and its count may be outside the usage. */
export function readEmbeddingsTokens(
  usages: readonly Fields[],
  body: Fields,
  headers: UsageSources['headers'],
): CallUsage | undefined {
  // LangChain sends Vertex AI one text per request, so only the first prediction is read.
  const [prediction] = listIn(body.predictions);
  const counts = [
    ...usages.flatMap((usage) => [countOf(usage, FIELDS.input), countOf(usage, FIELDS.total)]),
    fieldsIn(fieldsIn(body.meta).billedUnits).inputTokens,
    fieldsIn(fieldsIn(prediction?.embeddings).statistics).token_count,
    body.inputTextTokenCount,
    Number(headers?.get(BEDROCK_TOKENS_HEADER)),
  ];
  // Some servers report 0 when they do not know the usage.
  const input = firstIn(counts, (count) => countIn(count) || undefined);
  if (input === undefined) return undefined;
  const [own, ...others] = usages;
  return readReportedTokens([{ ...own, input_tokens: input, output_tokens: 0 }, ...others]);
}

/**
 * Extracts billing data other than tokens: the service tier, tool calls and reported cost. These can be present even if
 * the response has no token counts.
 */
export function readCharges({
  usages,
  response,
  headers,
}: UsageSources): Pick<CallUsage, 'serviceTier' | 'toolCalls' | 'cost' | 'fee' | 'isFromLiteLlm'> {
  const searches = firstIn(usages, ({ server_tool_use: used }) =>
    countIn(fieldsIn(used).web_search_requests),
  );
  // LiteLLM's cost includes its margins and discounts. It is 0 or absent for a stream and for a model without a price.
  const ofGateway = dollarsIn(Number(headers?.get(LITELLM_COST_HEADER)));
  return {
    serviceTier: firstIn(usages, serviceTierIn) ?? response?.serviceTier,
    toolCalls: searches ? { ...response?.toolCalls, webSearch: searches } : response?.toolCalls,
    ...(ofGateway ? { cost: ofGateway, isFromLiteLlm: true } : firstIn(usages, statedCostIn)),
  };
}

const countOf = (fields: Fields, names: readonly string[]): number | undefined =>
  firstIn(names, (name) => countIn(fields[name]));

const detailsOf = (usage: Fields, names: readonly string[]): Fields[] =>
  names.filter((name) => usage[name]).map((name) => fieldsIn(usage[name]));

function readCounts(usage: Fields): { input: number; output: number; total: number } | undefined {
  const [input, total] = [countOf(usage, FIELDS.input), countOf(usage, FIELDS.total)];
  // If there is a total but no output count, assume 0. Embeddings have no output, and Gemini omits the count if the
  // model produced only reasoning tokens.
  const output = countOf(usage, FIELDS.output) ?? (total === undefined ? undefined : 0);
  // Some servers report zeros when they do not know the usage.
  if (input === undefined || output === undefined || input + output === 0) return undefined;
  return { input, output, total: total ?? 0 };
}

/** Returns the number of tokens written to the one-hour cache, in the formats of Anthropic, LiteLLM and Bedrock. */
function writtenForHourIn(usage: Fields): number | undefined {
  const byTtl =
    usage.cache_creation ?? fieldsIn(usage.prompt_tokens_details).cache_creation_token_details;
  if (!Array.isArray(usage.cacheDetails)) return countIn(fieldsIn(byTtl).ephemeral_1h_input_tokens);
  return countIn(listIn(usage.cacheDetails).find(({ ttl }) => ttl === '1h')?.inputTokens) ?? 0;
}

function modalitiesIn(usage: Fields): CallUsage['modalities'] {
  const found: Partial<Record<Modality, ModalityTokens>> = {};
  const [ofInput, ofOutput] = [
    detailsOf(usage, FIELDS.inputDetails),
    detailsOf(usage, FIELDS.outputDetails),
  ];
  if (ofInput.length + ofOutput.length === 0) return undefined;
  const ofCache = ofInput.map((each) => each.cached_tokens_details);
  for (const modality of ['audio', 'image', 'video'] as const) {
    // Gemini reports tokens per modality (such as audio) as a list. OpenAI uses one field per modality.
    const tokensIn = (details: readonly unknown[]) =>
      firstIn(details, (each) => {
        const listed = listIn(each).find(
          (entry) => stringIn(entry.modality)?.toLowerCase() === modality,
        );
        return (
          countOf(listed ?? {}, FIELDS.ofModality) ?? countIn(fieldsIn(each)[`${modality}_tokens`])
        );
      }) || undefined;
    const tokens = {
      input: tokensIn(ofInput),
      cached: tokensIn([...detailsOf(usage, FIELDS.cacheDetails), ...ofCache]),
      output: tokensIn(ofOutput),
    };
    if (tokens.input ?? tokens.output) found[modality] = tokens;
  }
  return Object.keys(found).length > 0 ? found : undefined;
}

/**
 * Returns the service tier, which Vertex AI calls `trafficType`. Anthropic's fast mode and US-only inference are
 * treated as tiers, because they carry surcharges.
 */
function serviceTierIn(usage: Fields): string | undefined {
  if (usage.inference_geo === 'us') return usage.speed === 'fast' ? 'fast_us_only' : 'us_only';
  if (usage.speed === 'fast') return 'fast';
  return stringIn(usage.service_tier ?? usage.serviceTier ?? usage.trafficType);
}

/** Accepts a dollar amount of up to one million, so that it is a safe integer when converted to billionths. */
const dollarsIn = (value: unknown): number | undefined =>
  typeof value === 'number' && value >= 0 && value <= 1_000_000 ? value : undefined;

/** Returns the cost reported in a usage object, in the formats of OpenRouter, Perplexity and xAI. */
function statedCostIn(usage: Fields): Pick<CallUsage, 'cost' | 'fee'> | undefined {
  const cost = firstIn(
    [
      usage.cost,
      fieldsIn(usage.cost).total_cost,
      Number(usage.cost_in_usd_ticks) / TICKS_PER_DOLLAR,
    ],
    dollarsIn,
  );
  if (usage.is_byok !== true) return cost === undefined ? undefined : { cost };
  // If the user brings their own provider key to OpenRouter, `cost` is only OpenRouter's fee.
  const upstream = dollarsIn(fieldsIn(usage.cost_details).upstream_inference_cost);
  return upstream ? { cost: (cost ?? 0) + upstream } : { fee: cost };
}
