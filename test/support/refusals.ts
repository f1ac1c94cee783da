import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import type { Refusal } from '../../src/domain/refusal';

/** An answer of a provider or another service, and what it means. */
export interface RefusalCase {
  readonly name: string;
  /** Which of n8n's chat models gets such answers; the HTTP Request node gets all of them. */
  readonly model?: 'openai' | 'anthropic' | 'gemini' | 'groq' | 'azure' | 'openrouter' | 'deepseek';
  readonly status: number;
  /** Absent when the answer is an error like any other. */
  readonly means?: Refusal | undefined;
  /** What it means when a call of a model gets it, where that is known to be one. The same by default. */
  readonly ofModel?: Refusal;
  readonly waitMs?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body: object;
}

/** Shapes, codes and headers are those of the providers' documentation and of captured answers, December 2026. */
export const REFUSALS = readFileSync(join(__dirname, 'refusals.jsonl'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as RefusalCase);

const HOUR_MS = 3_600_000;

/** Body and headers, with times that count from `now`, ms since 1970. */
export function answerOf({ body, headers = {} }: RefusalCase, now: number) {
  const fill = (part: object) =>
    JSON.parse(JSON.stringify(part).replace('<in 5 h>', String(now + 5 * HOUR_MS))) as object;
  return { body: fill(body), headers: fill(headers) as Record<string, string> };
}
