import { fieldsIn, getOrInsert, ParsedResponses, textOfContent } from '../../../../src/internal';
import { executionKey } from '../../n8nInternals/runningExecution/execution';
import { parentContext } from '../../n8nInternals/runningExecution/subNode';
import { runningNode } from '../../n8nInternals/runningExecution/workflowNodes';
import type { Adapter } from '../adapter';

/**
 * Matches the AI Agent node types. An output parser is monitored only if it is attached directly to an agent.
 *
 * A parser attached to a chain is skipped, because a chain has no chat memory to store the parsed output. A parser
 * attached to an Auto-fixing Output Parser is skipped, because that node may still repair a failed parse.
 */
const AGENT = /\.agent(?:Tool)?$/;

/**
 * The LLM responses that each agent's output parser is about to read. Keyed by `executionKey`, then by the running
 * node's name.
 */
const byExecution = new WeakMap<object, Map<string | undefined, ParsedResponses>>();

/**
 * Returns the tracker for the LLM responses that the running agent's output parser will read. Returns undefined if no
 * output parser is being monitored for the running node.
 */
export const parsedResponsesOf = (context: object): ParsedResponses | undefined =>
  byExecution.get(executionKey(context) ?? {})?.get(runningNode(context)?.name);

/** Observes the results of an agent's output parser: see `ParsedResponses`. */
export const outputParserAdapter: Adapter = {
  // Match only n8n's built-in parser nodes, which create a new parser per run. A community node might share its parser
  // between executions.
  matches: (name) => name.startsWith('@n8n/n8n-nodes-langchain.outputParser'),
  async supplied(meter, context, supplied) {
    const key = executionKey(context);
    const { parse } = fieldsIn(supplied.response);
    if (!key || typeof parse !== 'function' || !meter.plan.reusesResponses) return supplied;
    if (!AGENT.test(parentContext(context).getNode().type)) return supplied;
    const responses = parsedResponsesOf(context) ?? new ParsedResponses();
    getOrInsert(byExecution, key, () => new Map()).set(runningNode(context)?.name, responses);
    const parser = supplied.response as object;
    Reflect.set(parser, 'parse', (text: unknown, ...rest: unknown[]) => {
      const run = () => Reflect.apply(parse, parser, [text, ...rest]) as Promise<unknown>;
      // Early versions of n8n 2 pass the content parts of a response instead of its text.
      return responses.parse(textOfContent(text), run);
    });
    return supplied;
  },
};
