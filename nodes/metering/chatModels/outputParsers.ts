import { ParsedResponses, textOfContent } from '../../../src';
import { executionKey } from '../../internals/execution';
import { fieldsOf } from '../../internals/langchain';
import { parentContext } from '../../internals/subNode';
import { runningNode } from '../../internals/workflowNodes';
import type { Adapter } from '../adapter';

/** Chains have no memory, and a parser below Auto-fixing Output Parser does not have the last word. */
const AGENT = /\.agent(?:Tool)?$/;

/** By `executionKey`, then by the name of the running node. */
const byExecution = new WeakMap<object, Map<string | undefined, ParsedResponses>>();

/** Undefined unless the running node has an agent with an output parser. */
export const parsedResponsesOf = (context: object): ParsedResponses | undefined =>
  byExecution.get(executionKey(context) ?? {})?.get(runningNode(context)?.name);

/** Observes the results of an agent's output parser: see `ParsedResponses`. */
export const outputParserAdapter: Adapter = {
  // These create a parser for each run. That of a community node might be shared with other executions.
  matches: (name) => name.startsWith('@n8n/n8n-nodes-langchain.outputParser'),
  async supplied(meter, context, supplied) {
    const key = executionKey(context);
    const { parse } = fieldsOf(supplied.response);
    if (!key || typeof parse !== 'function' || !meter.plan.reusesResponses) return supplied;
    if (!AGENT.test(parentContext(context).getNode().type)) return supplied;
    const responses = parsedResponsesOf(context) ?? new ParsedResponses();
    const byNode = byExecution.get(key) ?? new Map<string | undefined, ParsedResponses>();
    byExecution.set(key, byNode.set(runningNode(context)?.name, responses));
    const parser = supplied.response as object;
    Reflect.set(parser, 'parse', (text: unknown, ...rest: unknown[]) => {
      const run = () => Reflect.apply(parse, parser, [text, ...rest]) as Promise<unknown>;
      // Early versions of n8n 2 pass the content parts of a response instead of its text.
      return responses.parse(textOfContent(text), run);
    });
    return supplied;
  },
};
