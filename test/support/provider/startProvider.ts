import { listenOnLoopback } from '../loopback';
import { defaultOptions, type ProviderOptions } from './options';
import { ProviderServer, type Call } from './server';

/** A stand-in for an LLM provider with the APIs of OpenAI, Azure, Anthropic and Gemini. */
export interface Provider {
  /** The Base URL for the OpenAI credential of n8n. Ends with /v1, which those of the other vendors do not. */
  url: string;
  /** Every request, in the order of arrival. */
  calls: readonly Call[];
  /** Tokens, as the provider counts them. */
  counted(): number;
  waitFor(predicate: (calls: readonly Call[]) => boolean, timeoutMs?: number): Promise<void>;
  /** Changes options at run time. The usage so far still counts. */
  configure(partial: Partial<ProviderOptions>): void;
  /** Closes the connections of running calls. May be called more than once. */
  stop(): Promise<void>;
}

export async function startProvider(options: Partial<ProviderOptions> = {}): Promise<Provider> {
  const server = new ProviderServer({ ...defaultOptions, ...options });
  const { calls, limits, watchers } = server;
  const { url, stop } = await listenOnLoopback((request, response) =>
    server.handle(request, response),
  );
  return {
    url: `${url}/v1`,
    calls,
    counted: () => limits.counted(),
    waitFor: (predicate, timeoutMs) => watchers.until(() => predicate(calls), timeoutMs),
    configure: (partial) => server.configure(partial),
    async stop() {
      watchers.stop();
      await stop();
    },
  };
}
