import { sleep } from '../../src/base/core/timers';
import {
  type Counted,
  countedTokens,
  drawCall,
  llmFigures,
  type LlmScenario,
  MINUTE_MS,
  MINUTES,
  TOKENS_PER_MINUTE,
} from '../../test/support/llm/llmScenarios';
import { startProvider } from '../../test/support/llm/provider';
import { seededChance } from '../../test/support/llm/provider/chance';
import { serve } from '../../test/support/process/forked';
import { callLlm } from './callLlm';

/** A request from the parent process: for the mock provider's URL, or for the results once the scenario has ended. */
export type LlmStandInAsk = 'url' | 'figures';
export type LlmStandInAnswer = string | ReturnType<typeof llmFigures>;

/** Task ID prefix for the requests of a simulated second application that shares the API key. */
const OTHER = 'other-';

/**
 * Runs a mock provider that reports its limits in the headers of every response. Measurement starts at the first
 * request.
 */
async function standIn(scenario: LlmScenario) {
  const seeded = seededChance(7);
  const lengthOf = (task: string) => {
    let drawn = 0;
    return drawCall(scenario, () => seeded(task, drawn++));
  };
  const provider = await startProvider({
    countsAs: scenario.countsAs,
    tokensPerMinute: TOKENS_PER_MINUTE,
    requestsPerMinute: scenario.requestsPerMinute,
    tokensPerSecond: scenario.tokensPerSecond,
    answer: () => 'answered',
    usage: ({ taskId = '' }) => lengthOf(taskId),
  });

  const counted = (): Counted => {
    const own = provider.calls.filter(({ taskId }) => !taskId?.startsWith(OTHER));
    const refused = own.filter(({ status }) => status === 429).length;
    return { tokens: provider.counted(), calls: own.length, refused };
  };

  const useOtherwise = async (share: number) => {
    for (let call = 0; ; call += 1) {
      const task = `${OTHER}${call}`;
      void callLlm(scenario, provider.url, task);
      const perMinute = share * TOKENS_PER_MINUTE;
      const everyMs = (countedTokens(scenario, lengthOf(task).output) / perMinute) * MINUTE_MS;
      await sleep(everyMs * 2 * seeded('pause', call));
    }
  };

  const measure = async () => {
    await provider.waitFor((calls) => calls.length > 0, MINUTES * MINUTE_MS);
    const before = counted();
    if (scenario.others) void useOtherwise(scenario.others);
    for (const [index, ms] of (scenario.halved ?? []).entries()) {
      const tokensPerMinute = index === 0 ? TOKENS_PER_MINUTE / 2 : TOKENS_PER_MINUTE;
      setTimeout(() => provider.configure({ tokensPerMinute }), ms);
    }
    await sleep(MINUTE_MS);
    const first = counted();
    await sleep((MINUTES - 1) * MINUTE_MS);
    return llmFigures(scenario, [before, first, counted()]);
  };
  const figures = measure();
  return (ask: LlmStandInAsk): Promise<LlmStandInAnswer> =>
    ask === 'url' ? Promise.resolve(provider.url) : figures;
}

void serve(standIn);
