import type { Modality, ModelRequest } from '../providers/llmRequest';
import type { Billed } from './bill';
import type { Tariff } from './tariffs';

/** The numbers of hosted tool calls and reasoning tokens assumed when a request sets no limit. */
const UNLIMITED_TOOL_CALLS = 10;
const UNLIMITED_REASONING = 16_384;
/**
 * Input tokens assumed for the results of one hosted tool call. OpenAI bills this fixed amount per search for its small
 * models.
 */
const TOKENS_PER_TOOL_CALL = 8000;

/**
 * These models write to the prompt cache only when asked. Any other model that charges for cache writes is assumed to
 * write automatically.
 */
const CACHES_ON_REQUEST = /claude|nova/i;

/**
 * Whether the request's cost has an upper bound: output, reasoning and tool calls are limited, and all input is known.
 */
export function isBounded(request: ModelRequest): boolean {
  return (
    request.maxOutput !== undefined &&
    request.extraReasoning !== Infinity &&
    (!request.hostedTools?.length || request.maxToolCalls !== undefined) &&
    !request.hasHiddenInput
  );
}

const toolCallsOf = ({ hostedTools, maxToolCalls = UNLIMITED_TOOL_CALLS }: ModelRequest) =>
  hostedTools?.length ? maxToolCalls : 0;

/** Returns the request's input tokens, assuming that it makes the maximum number of hosted tool calls. */
export const mostInputOf = (request: ModelRequest): number =>
  request.input + toolCallsOf(request) * TOKENS_PER_TOOL_CALL;

/** Returns a request's worst-case cost, with every token and tool call at the highest rate that can apply. */
export function highestCost(request: ModelRequest, tariff: Tariff): number {
  const { extraReasoning = 0, choices = 1, cacheTtl, hostedTools = [] } = request;
  const reasoning = extraReasoning === Infinity ? UNLIMITED_REASONING : extraReasoning;
  const input = mostInputOf(request);
  const output = (request.output + (request.maxOutput === undefined ? 0 : reasoning)) * choices;
  const mayWrite =
    cacheTtl !== undefined ||
    (tariff.has('cache_write_mtok') && !CACHES_ON_REQUEST.test(request.model));
  // Image models return images without being asked to.
  const unasked = (['image', 'video'] as const).filter((each) => tariff.has(`output_${each}_mtok`));
  const inModality = (direction: 'input' | 'output', tokens: number) => (modality: Modality) => ({
    modalities: { [modality]: { [direction]: tokens } },
  });
  const dearest = (plain: Billed, variants: readonly Partial<Billed>[]) =>
    Math.max(...[{}, ...variants].map((variant) => tariff.bill({ ...plain, ...variant }).cost));
  const nothing = { input: 0 };
  // The code execution container is billed once, on top of any calls to other tools.
  const container = { codeExecution: Number(hostedTools.includes('codeExecution')) };
  const parts = [
    dearest({ input }, [
      ...(mayWrite ? [{ written: input, writtenForHour: cacheTtl === '1h' ? input : 0 }] : []),
      ...(request.inputModalities ?? []).map(inModality('input', input)),
    ]),
    dearest(
      { input: 0, output },
      [...unasked, ...(request.outputModalities ?? [])].map(inModality('output', output)),
    ),
    dearest(
      nothing,
      hostedTools.map((tool) => ({ toolCalls: { ...container, [tool]: toolCallsOf(request) } })),
    ),
  ];
  // Each entry of `parts` was priced as a separate request, so each includes the per-request fee. Count that fee only
  // once.
  const fee = tariff.bill(nothing).cost;
  return parts.reduce((sum, part) => sum + part - fee, fee);
}
