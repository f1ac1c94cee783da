import type { ISupplyDataFunctions } from 'n8n-workflow';

import { invalidValue, isBlank, MINUTE_MS, type RateLimitLimits } from '../../../src/internal';
import { readNumberField } from '../forms/parameters';
import { nameIn } from '../forms/queueFields';
import { MAX_WAIT_MINUTES, readLimits } from '../forms/rateLimitFields';
import { CHARS_PER_TOKEN } from './measure';

export { readPrices } from './priceFields';

export interface GateSettings {
  /** The rate limit's name, or undefined to use the automatic rate limit for the model and API key. */
  readonly rateLimit: string | undefined;
  readonly limits: RateLimitLimits | undefined;
  /** How long a request may wait for capacity, in ms. With 0, it fails instead of waiting. */
  readonly maxMs: number;
  readonly charsPerToken: number;
  /** The number of output tokens to reserve in the rate limit when the model sets no maximum. */
  readonly maxOutputTokens: number;
  /**
   * The number of output tokens to assume in budget checks when the model sets no maximum. Undefined if the user left
   * Max Output Tokens unset; budgets then use their own, higher default.
   */
  readonly unboundedOutput?: number | undefined;
}

export const DEFAULTS = {
  ifFull: 'wait',
  maxWaitMinutes: MAX_WAIT_MINUTES,
  charsPerToken: CHARS_PER_TOKEN,
  maxOutputTokens: 4096,
} as const;

/** The minimum and maximum of each numeric setting. */
const RANGES = {
  maxWaitMinutes: [0, 1440],
  charsPerToken: [0.5, 20],
  maxOutputTokens: [1, 10_000_000],
} as const;

/** The range and the default of a number field. */
export function inRange(name: keyof typeof RANGES): Record<'min' | 'max' | 'default', number> {
  const [min, max] = RANGES[name];
  return { min, max, default: DEFAULTS[name] };
}

type Context = Pick<ISupplyDataFunctions, 'getNodeParameter'>;

/**
 * Reads the node's rate limit settings.
 *
 * @throws ValidationError naming the invalid field
 */
export function readGateSettings(context: Context, itemIndex: number): GateSettings {
  const read = (name: string): unknown => context.getNodeParameter(name, itemIndex, null);
  return {
    rateLimit: nameIn(read('options.rateLimit')) || nameIn(read('rateLimit')) || undefined,
    limits: readLimits(read('limits')),
    charsPerToken: toNumber(read('options.charsPerToken'), 'charsPerToken', 'Characters per Token'),
    ...readWaitAndOutput({
      maxWaitMinutes: read('ifFull') === 'fail' ? 0 : read('maxWaitMinutes'),
      maxOutputTokens: read('options.maxOutputTokens'),
    }),
  };
}

/**
 * Reads Max Wait and Max Output Tokens, which both Rate-Limited Chat Model and Agent Swarm Trigger have.
 *
 * @throws ValidationError naming the invalid field
 */
export function readWaitAndOutput({
  maxWaitMinutes: wait,
  maxOutputTokens: output,
}: Readonly<Record<string, unknown>>): Pick<
  GateSettings,
  'maxMs' | 'maxOutputTokens' | 'unboundedOutput'
> {
  const maxOutputTokens = Math.ceil(toNumber(output, 'maxOutputTokens', 'Max Output Tokens'));
  return {
    maxMs: toNumber(wait, 'maxWaitMinutes', 'Max Wait (Minutes)') * MINUTE_MS,
    maxOutputTokens,
    unboundedOutput: isBlank(output) ? undefined : maxOutputTokens,
  };
}

function toNumber(value: unknown, name: keyof typeof RANGES, label: string): number {
  const [min, max] = RANGES[name];
  const number = readNumberField(value, label) ?? DEFAULTS[name];
  if (number >= min && number <= max) return number;
  throw invalidValue(label, 'is out of range', value, `Enter a number from ${min} to ${max}.`);
}
