import { fieldsIn, isStateless, type PromptMessage } from '../../../../src/internal';
import { canIntercept } from '../../langchain/interceptModel';
import { factsOf } from '../../langchain/modelResponses';
import type { Message, StartParams } from '../../langchain/types';
import type { NodeMeter } from '../nodeMeter';
import { responderOf } from '../responders';
import type { Reuse } from '../reuse';
import { parsedResponsesOf } from './outputParsers';

const ROLES: ReadonlyMap<unknown, string> = new Map([
  ['human', 'user'],
  ['ai', 'assistant'],
]);

/**
 * Returns how to cache a request of a LangChain model, or undefined if its response must not be reused.
 *
 * @param given the chat messages, or the prompts of a text completion model, which are never cached
 */
export function reuseOf(
  { task, source }: NodeMeter,
  llm: unknown,
  model: string,
  given: readonly (Message | string)[],
  params: StartParams | undefined,
): Reuse | undefined {
  if (!task?.options.reusesResponses || !canIntercept(llm)) return undefined;
  if (!given.every((message) => typeof message !== 'string')) return undefined;
  if (!isStatelessCall(model, params)) return undefined;
  return {
    content: {
      model,
      settings: fieldsIn(params?.invocation_params),
      messages: given.map(messageOf),
    },
    responder: responderOf(llm),
    factsOf,
    onResponse: (request, facts) => parsedResponsesOf(source.context)?.add(request, facts),
  };
}

/** Returns false if the request makes the provider store the conversation or run a tool, such as web search. */
export function isStatelessCall(model: string, params: StartParams | undefined): boolean {
  const stated = fieldsIn(params?.invocation_params);
  // Look only for tools that the provider runs. A tool with a name but no type is run by the agent; Cohere's model, for
  // example, uses that format.
  const tools = [stated.tools ?? []]
    .flat()
    .filter((tool) => fieldsIn(tool).type !== undefined || fieldsIn(tool).name === undefined);
  return isStateless(model, { ...stated, tools });
}

function messageOf(message: Message): PromptMessage {
  const { type, role, content, tool_calls, tool_call_id, name, additional_kwargs } =
    fieldsIn(message);
  return {
    role: ROLES.get(type) ?? String(type === 'generic' ? role : type),
    content,
    toolCalls: fieldsIn(additional_kwargs).function_call ?? tool_calls,
    toolCallId: tool_call_id,
    name,
  };
}
