import { DOLLAR } from '../../base/domain/usage';
import type { CallUsage, HostedTool, Modality, Unit } from '../providers/llmRequest';
import type { Rates } from './rates';

/** The billable token counts and tool calls of an LLM request. */
export type Billed = Pick<
  CallUsage,
  | 'input'
  | 'cached'
  | 'written'
  | 'writtenForHour'
  | 'output'
  | 'modalities'
  | 'toolCalls'
  | 'units'
>;

export interface Bill {
  /** The cost in billionths of a dollar. */
  readonly cost: number;
  /** Whether part of the usage had no known rate and was priced at an assumed rate. */
  readonly isEstimate: boolean;
}

/** Prices of Anthropic's five-minute and one-hour cache writes, as multiples of the input rate. */
export const WRITE_FACTOR = 1.25;
const HOUR_WRITE_FACTOR = 2;

/**
 * For each provider-hosted tool, its key in `Rates` and a fallback price in dollars per 1,000 calls (OpenAI's price).
 */
const TOOL_RATES: Readonly<Record<HostedTool, readonly [key: string, assumed: number]>> = {
  webSearch: ['web_searches_kcount', 10],
  fileSearch: ['storage_searches_kcount', 2.5],
  codeExecution: ['code_executions_kcount', 30],
  imageGeneration: ['image_generations_kcount', 170],
};

/** For each unit, its key in `Rates` and the number of units that the rate pays for. */
const UNIT_RATES: Readonly<Record<Unit, readonly [key: string, per: number]>> = {
  audioSeconds: ['input_audio_hours', 3600],
  pages: ['input_document_kpages', 1000],
  annotatedPages: ['input_annotated_document_kpages', 1000],
};

const unitsOf = ({ units = {} }: Billed) =>
  Object.entries(units).map(([unit, count]) => [count, ...UNIT_RATES[unit as Unit]] as const);

/** Returns the keys of the rates by which this usage can be billed. A model without any of them cannot price it. */
export function baseRatesOf(used: Billed): string[] {
  const keys = unitsOf(used).map(([, key]) => key);
  return keys.length > 0 && used.input === 0 ? keys : [...keys, 'input_mtok'];
}

const MODALITIES: readonly Modality[] = ['audio', 'image', 'video'];

/** The keys of all rates that `billOf` reads. */
export const RATE_KEYS: readonly string[] = [
  ...['input_mtok', 'output_mtok', 'cache_read_mtok', 'cache_write_mtok', 'cache_write_1h_mtok'],
  ...MODALITIES.flatMap((one) => [
    `input_${one}_mtok`,
    `output_${one}_mtok`,
    `cache_${one}_read_mtok`,
  ]),
  ...[...Object.values(TOOL_RATES), ...Object.values(UNIT_RATES)].map(([key]) => key),
  'requests_kcount',
];

/**
 * Calculates the cost of an LLM request.
 *
 * @param assumed fallbacks for missing `rates`. A rate missing from both is derived from the plain input or output rate
 */
export function billOf(used: Billed, rates: Rates, assumed: Rates = {}): Bill {
  let dollars = 0;
  let isEstimate = false;
  const rateOf = (key: string, otherwise: number) => rates[key] ?? assumed[key] ?? otherwise;
  /**
   * Adds the cost of `count` units at the rate named `key`. If that rate is missing, the fallback rate `otherwise` is
   * used.
   *
   * @param isIncluded true if the fallback rate is what providers really charge, so using it does not make the cost an
   *   estimate
   */
  const charge = (count: number, key: string, otherwise: number, isIncluded = false) => {
    const rate = rateOf(key, otherwise);
    dollars += (count * rate) / (key.endsWith('_mtok') ? 1e6 : 1e3);
    const isKnown = rates[key] !== undefined || (isIncluded && assumed[key] === undefined);
    isEstimate ||= count > 0 && rate > 0 && !isKnown;
  };
  const inputRate = rateOf('input_mtok', 0);
  const cachedRate = rateOf('cache_read_mtok', inputRate);
  const outputRate = rateOf('output_mtok', inputRate);

  const { written = 0, writtenForHour = 0 } = used;
  charge(writtenForHour, 'cache_write_1h_mtok', inputRate * HOUR_WRITE_FACTOR);
  charge(written - writtenForHour, 'cache_write_mtok', inputRate);

  // Charge audio, image and video tokens first. The remaining tokens are charged as text.
  let { cached = 0, output = 0 } = used;
  let fresh = used.input - cached - written;
  for (const modality of MODALITIES) {
    const tokens = used.modalities?.[modality];
    if (!tokens) continue;
    const allInput = tokens.input ?? 0;
    const ownCached = Math.min(Math.max(tokens.cached ?? 0, allInput - fresh), cached);
    const ownFresh = Math.min(Math.max(0, allInput - ownCached), fresh);
    const ownOutput = Math.min(tokens.output ?? 0, output);
    // Images and videos in a prompt usually cost the same as text.
    const isLikeText = modality !== 'audio';
    const cachedKey = `cache_${modality}_read_mtok`;
    charge(ownFresh, `input_${modality}_mtok`, inputRate, isLikeText);
    charge(ownCached, cachedKey, cachedRate, isLikeText && rates.cache_read_mtok !== undefined);
    charge(ownOutput, `output_${modality}_mtok`, outputRate);
    fresh -= ownFresh;
    cached -= ownCached;
    output -= ownOutput;
  }
  charge(fresh, 'input_mtok', 0);
  charge(cached, 'cache_read_mtok', inputRate);
  charge(output, 'output_mtok', inputRate);

  for (const [tool, [key, otherwise]] of Object.entries(TOOL_RATES)) {
    const calls = used.toolCalls?.[tool as HostedTool] ?? 0;
    // Code execution is billed per container, and all calls in one response share a container.
    charge(tool === 'codeExecution' ? Math.min(calls, 1) : calls, key, otherwise);
  }
  for (const [count, key, per] of unitsOf(used)) {
    dollars += (count * rateOf(key, 0)) / per;
    isEstimate ||= rates[key] === undefined;
  }
  charge(1, 'requests_kcount', 0);
  return { cost: Math.round(dollars * DOLLAR), isEstimate };
}
