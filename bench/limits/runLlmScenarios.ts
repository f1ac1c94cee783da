import { join } from 'node:path';

import type { RedisSettings } from '../../src/base/domain/settings';
import type { RateLimits } from '../../src/llm/rateLimiter/rateLimits';
import type { llmFigures, LlmScenario } from '../../test/support/llm/llmScenarios';
import type { Resources } from '../../test/support/process/owned';
import { type Forked, startForked } from '../../test/support/process/forked';
import type { LlmCallersAsk } from './llmCallerHost';
import type { LlmStandInAnswer, LlmStandInAsk } from './llmStandInHost';
import { CONSUMERS } from './scenario';

export type LlmResult = Readonly<Record<string, ReturnType<typeof llmFigures>>>;

/**
 * Runs the scenarios concurrently, each with its own mock provider and rate limit. No limits are configured: they are
 * learned from response headers.
 */
export async function runLlmScenarios(
  own: Resources['own'],
  redis: RedisSettings,
  rateLimits: RateLimits,
  scenarios: Readonly<Record<string, LlmScenario>>,
): Promise<LlmResult> {
  const names = Object.keys(scenarios);
  if (names.length === 0) return {};
  const host = (file: string) => join(__dirname, file);
  const standIns = await Promise.all(
    Object.values(scenarios).map((scenario) =>
      own<Forked<LlmStandInAsk, LlmStandInAnswer>>(
        startForked(host('llmStandInHost.ts'), scenario),
      ),
    ),
  );
  const processes = await Promise.all(
    Array.from({ length: CONSUMERS }, () =>
      own<Forked<LlmCallersAsk, void>>(startForked(host('llmCallerHost.ts'), redis)),
    ),
  );
  const figures = names.map(async (rateLimit, index) => {
    const scenario = scenarios[rateLimit] as LlmScenario;
    const standIn = standIns[index] as (typeof standIns)[number];
    await rateLimits.create(rateLimit, {}, { ifThere: 'keep', skipWarmUp: true });
    const url = (await standIn.ask('url')) as string;
    const numbers = Array.from({ length: scenario.callers }, (_, caller) => caller);
    for (const [at, one] of processes.entries()) {
      const callers = numbers.filter((caller) => caller % CONSUMERS === at);
      await one.ask({ scenario, rateLimit, url, callers });
    }
    return [rateLimit, (await standIn.ask('figures')) as LlmResult[string]] as const;
  });
  const result = Object.fromEntries(await Promise.all(figures));
  await Promise.all(processes.map((one) => one.stop()));
  return result;
}
