import { canonicalResponse } from './memoryTurns';
import { isReusable, type ResponseFacts } from './storedResponses';
import type { OpenTaskRequest } from './taskRequests';

/*
 * An agent's memory stores the result of its output parser, which may have dropped fields or prose, split a list, or had
 * another model rewrite the response. A retry recognises that turn only if it is recorded for the request behind it.
 *
 * A parser gets only the text. If several requests with the same response await it, each result is recorded for all of
 * them: a surplus record makes a history ambiguous, which costs a request, whereas a missing one could let a chat pass for
 * another.
 */

/** Bounds the responses that no parser reads, such as those of the model behind Auto-Fix. */
const MAX_TRACKED = 200;

interface Tracked {
  readonly request: Pick<OpenTaskRequest, 'rememberAs'>;
  /** This and `recorded` are in canonical form. */
  readonly text: string;
  readonly recorded: Set<string>;
  isParsed: boolean;
}

/** The final responses that the output parsers of one agent node are about to read. */
export class ParsedResponses {
  private tracked: Tracked[] = [];

  add(request: Tracked['request'], facts: ResponseFacts): void {
    if (facts.finalText === undefined) return;
    const text = canonicalResponse(facts.finalText);
    // `OpenTaskRequest.complete` records a reusable response as it is, so an equal parser result needs no second record.
    const recorded = new Set(isReusable(facts) ? [text] : []);
    this.tracked.push({ request, text, recorded, isParsed: false });
    if (this.tracked.length > MAX_TRACKED) this.tracked.shift();
  }

  /** @returns the result of `parse`, unchanged */
  async parse<Result>(input: string, parse: () => Promise<Result>): Promise<Result> {
    const candidates = this.take(canonicalResponse(input));
    const result = await parse();
    await Promise.allSettled(candidates.map((candidate) => record(candidate, result)));
    return result;
  }

  /** Equal responses stay until the parser has read as many. */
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
