import { providerOf } from '../../nodes/lib/langchain/modelIdentity';
import { gateOwnRetries } from '../../nodes/lib/langchain/modelRetries';
import { limitNameOf } from '../../nodes/lib/langchain/modelIdentity';
import type { ProviderLimits } from '../../src';
import { serve } from '../support/process/forked';
import { WAYS, type Way } from './modelWays';
import { newCallback } from '../support/engine/rateLimitCallback';
import {
  type LimitedServer,
  makeChatModel,
  startLimitedServer,
} from '../support/llm/limitedModels';

/*
 * A child process that calls n8n's real chat models concurrently, and reports which rate limit headers were attributed
 * to each response.
 */

const CALLS = 6;
/**
 * One pair per finished request: the request number in the response body, and the request number in the captured
 * headers. The two are equal if the headers were matched to the right response.
 */
export type ReadHeaders = readonly (readonly [
  answered: number | string,
  read: number | undefined,
])[];

export interface ModelReport {
  readonly limitName: string;
  readonly concurrent: Readonly<Record<string, ReadHeaders>>;
  /**
   * The headers captured during a model call that first gets HTTP 429: one entry for the 429, and one for any retry.
   */
  readonly refused: ReadHeaders;
}

interface Retrying {
  readonly caller?: { onFailedAttempt: () => void };
  readonly completions?: Retrying;
  readonly responses?: Retrying;
}

/**
 * Lets LangChain retry failed requests, as some n8n versions do. In n8n 2.40, the error handler stops after the first
 * failure.
 */
function allowRetries(model: Retrying): void {
  for (const each of [model, model.completions, model.responses]) {
    if (each?.caller) each.caller.onFailedAttempt = () => undefined;
  }
}

async function observe(
  name: string,
  server: LimitedServer,
  way: Way,
  calls: number,
): Promise<ReadHeaders> {
  const model = await makeChatModel(name, server.url);
  allowRetries(model as Retrying);
  const { callback, attach, reported } = newCallback({
    traced: { provider: providerOf(model), traceparent: undefined },
  });
  attach(model);
  gateOwnRetries(model, callback);
  const call = way(model);
  server.together = calls;
  await Promise.all(Array.from({ length: calls }, () => call()));
  return (reported as [number, string, ...unknown[]][]).map(([, kind, ...more]) => {
    if (kind === 'refused') return [kind, remainingIn(more[1] as ProviderLimits | undefined)];
    const { input, provider } = more[0] as { input: number; provider?: ProviderLimits };
    return [input, remainingIn(provider)];
  });
}

function remainingIn(provider: ProviderLimits | undefined): number | undefined {
  return Object.values(provider?.limits ?? {})[0]?.remaining;
}

async function report(name: string): Promise<ModelReport> {
  // Start a separate mock server for each model. The server holds its responses until a set number of requests is
  // pending, so on a shared server one model's leftover requests would affect another model.
  const server = await startLimitedServer();
  try {
    const concurrent: Record<string, ReadHeaders> = {};
    for (const [what, way] of Object.entries(WAYS)) {
      concurrent[what] = await observe(name, server, way, CALLS);
    }
    server.refuseNext = true;
    const once: Way = (model) => () => WAYS.plain(model)().catch(String);
    const refused = await observe(name, server, once, 1);
    const limitName = limitNameOf(await makeChatModel(name, server.url), 'model');
    return { limitName, concurrent, refused };
  } finally {
    await server.stop();
  }
}

void serve(() => Promise.resolve(report));
