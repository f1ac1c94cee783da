import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import type { Refusal } from '../../../src/base/domain/refusal';

/** An error response from an LLM provider or another service, with its expected classification. */
export interface RefusalCase {
  readonly name: string;
  /** The n8n chat model to which this error response applies, if any. All cases also apply to the HTTP Request node. */
  readonly model?: 'openai' | 'anthropic' | 'gemini' | 'groq' | 'azure' | 'openrouter' | 'deepseek';
  readonly status: number;
  /** The expected kind of rejection. Absent if the response is an ordinary error. */
  readonly means?: Refusal | undefined;
  /** The expected classification when the response is known to come from an LLM request. Defaults to `means`. */
  readonly ofModel?: Refusal;
  readonly waitMs?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body: object;
}

/**
 * Sample error responses. Their formats, codes and headers follow the providers' documentation and captured responses,
 * as of December 2026.
 */
export const REFUSALS = readFileSync(join(__dirname, 'refusals.jsonl'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as RefusalCase);

const HOUR_MS = 3_600_000;

/**
 * Returns the case's body and headers, with the `<in 5 h>` placeholder resolved relative to `now` (Unix time in ms).
 */
export function answerOf({ body, headers = {} }: RefusalCase, now: number) {
  const fill = (part: object) =>
    JSON.parse(JSON.stringify(part).replace('<in 5 h>', String(now + 5 * HOUR_MS))) as object;
  return { body: fill(body), headers: fill(headers) as Record<string, string> };
}
