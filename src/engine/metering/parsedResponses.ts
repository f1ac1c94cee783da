import { canonicalResponse } from '../../llm/responseCache/memoryTurns';
import { isReusable, type ResponseFacts } from '../../llm/responseCache/storedResponses';
import type { OpenTaskRequest } from './taskRequests';

/*
 * Records the result of an output parser for the LLM request whose response was parsed.
 *
 * When a task is retried, the response cache must recognise the task's earlier responses in the agent's chat memory
 * (see memoryTurns.ts). The memory stores parsed responses, which can differ from the raw text. For example, a parser
 * may drop fields or prose, split a list, or have another model rewrite the text.
 *
 * A parser receives only the response text, so requests with identical responses cannot be told apart. Each result is
 * then recorded for all of those requests. This is the safer choice: an extra record only causes a cache miss, but a
 * missing record could make the cache confuse two chats.
 */

/**
 * Maximum number of LLM responses kept while they wait for an output parser. Some never reach a parser, such as those
 * of a parser's own Auto-Fix model.
 */
const MAX_TRACKED = 200;

interface Tracked {
  readonly request: Pick<OpenTaskRequest, 'rememberAs'>;
  /** The response text. Both `text` and `recorded` are normalised with `canonicalResponse`. */
  readonly text: string;
  readonly recorded: Set<string>;
  isParsed: boolean;
}

/** Tracks an agent node's final LLM responses, so that each output parser result can be matched to its request. */
export class ParsedResponses {
  private tracked: Tracked[] = [];

  add(request: Tracked['request'], facts: ResponseFacts): void {
    if (facts.finalText === undefined) return;
    const text = canonicalResponse(facts.finalText);
    // `OpenTaskRequest.complete` records the raw text of a cacheable response. Mark that text as recorded, so that it
    // is not written again if the parser returns it unchanged.
    const recorded = new Set(isReusable(facts) ? [text] : []);
    this.tracked.push({ request, text, recorded, isParsed: false });
    if (this.tracked.length > MAX_TRACKED) this.tracked.shift();
  }

  /**
   * Runs an output parser, and records its result for the requests whose response was `input`.
   *
   * @returns the result of `parse`, unchanged
   */
  async parse<Result>(input: string, parse: () => Promise<Result>): Promise<Result> {
    const candidates = this.take(canonicalResponse(input));
    const result = await parse();
    await Promise.allSettled(candidates.map((candidate) => record(candidate, result)));
    return result;
  }

  /**
   * Returns all tracked responses with this text, and marks one of them as parsed. Stops tracking them once all have
   * been parsed.
   */
  private take(text: string): Tracked[] {
    const equal = this.tracked.filter((one) => one.text === text);
    const [next, ...others] = equal.filter((one) => !one.isParsed);
    if (next) next.isParsed = true;
    if (others.length === 0) this.tracked = this.tracked.filter((one) => one.text !== text);
    return equal;
  }
}

async function record({ request, recorded }: Tracked, result: unknown): Promise<void> {
  const stored = JSON.stringify(result);
  const text = canonicalResponse(stored);
  if (recorded.has(text)) return;
  recorded.add(text);
  await request.rememberAs(stored);
}
