import type { ISupplyDataFunctions } from 'n8n-workflow';

import { invalidValue, isBlank, type RateLimitLimits } from '../../src';
import { MINUTE_MS, readNumberField } from '../shared/parameters';
import { nameIn } from '../shared/queueFields';
import { MAX_WAIT_MINUTES, readLimits } from '../shared/rateLimitFields';

export { readPrices } from './priceFields';

export interface GateSettings {
  /** Undefined: the one of the model and its key. */
  readonly rateLimit: string | undefined;
  readonly limits: RateLimitLimits | undefined;
  /** Longest wait of a call, ms. 0: it fails at once. */
  readonly maxMs: number;
  readonly charsPerToken: number;
  /** Longest response that the rate limit expects when the model sets no maximum. */
  readonly maxOutputTokens: number;
  /** The same for a budget. Undefined unless the option is set, because a budget has a higher default. */
  readonly unboundedOutput?: number | undefined;
}

export const DEFAULTS = {
  ifFull: 'wait',
  maxWaitMinutes: MAX_WAIT_MINUTES,
  charsPerToken: 4,
  maxOutputTokens: 4096,
} as const;

/** Minimum and maximum. */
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

/** @throws ValidationError naming the field */
export function readGateSettings(context: Context, itemIndex: number): GateSettings {
  const read = (name: string): unknown => context.getNodeParameter(name, itemIndex, null);
  return {
    rateLimit: nameIn(read('rateLimit')) || undefined,
    limits: readLimits(read('limits')),
    charsPerToken: toNumber(read('options.charsPerToken'), 'charsPerToken', 'Characters per Token'),
    ...readWaitAndOutput({
      maxWaitMinutes: read('ifFull') === 'fail' ? 0 : read('maxWaitMinutes'),
      maxOutputTokens: read('options.maxOutputTokens'),
    }),
  };
}

/** The settings that Agent Swarm Trigger has too. @throws ValidationError naming the field */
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
