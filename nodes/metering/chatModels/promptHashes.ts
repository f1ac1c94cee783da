import { isStateless, type PromptMessage, type RequestContent } from '../../../src/internal';
import { isLimiter } from '../../executions/unmetered/paidNodes';
import { canIntercept } from '../../internals/interceptModel';
import { type Fields, fieldsOf, type Message, type StartParams } from '../../internals/langchain';
import { factsOf } from '../../internals/modelResponses';
import { behaviourOf } from '../../shared/versions';
import type { NodeMeter } from '../nodeMeter';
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
  { node, task, source }: NodeMeter,
  llm: unknown,
  model: string,
  given: readonly (Message | string)[],
  params: StartParams | undefined,
): Reuse | undefined {
  if (!task?.options.reusesResponses || !canIntercept(llm)) return undefined;
  if (!given.every((message) => typeof message !== 'string')) return undefined;
  const reusesAll = isLimiter(node) && !behaviourOf(node).reusesOnlyStatelessResponses;
  if (!reusesAll && !isStatelessCall(model, params)) return undefined;
  return {
    content: contentOfCall(model, given, params, llm),
    factsOf,
    onResponse: (request, facts) => parsedResponsesOf(source.context)?.add(request, facts),
  };
}

/**
 * Returns everything that determines the response to a request of a LangChain chat model.
 *
 * @param llm the model object
 */
export function contentOfCall(
  model: string,
  messages: readonly Message[],
  params: StartParams | undefined,
  llm?: unknown,
): RequestContent {
  // Exclude `metadata` and `user` from the cache key, because they may contain the execution ID. All other parameters
  // affect the response.
  const { metadata: _metadata, user: _user, ...stated } = fieldsOf(params?.invocation_params);
  const settings = { ...geminiSettings(fieldsOf(llm)), ...stated };
  return { model, settings, messages: messages.map(messageOf) };
}

/** Returns false if the request makes the provider store the conversation or run a tool, such as web search. */
export function isStatelessCall(model: string, params: StartParams | undefined): boolean {
  const stated = fieldsOf(params?.invocation_params);
  // Look only for tools that the provider runs. A tool with a name but no type is run by the agent; Cohere's model, for
  // example, uses that format.
  const tools = [stated.tools ?? []]
    .flat()
    .filter((tool) => fieldsOf(tool).type !== undefined || fieldsOf(tool).name === undefined);
  return isStateless(model, { ...stated, tools });
}

/** Gemini's model leaves its sampling settings out of the parameters that it passes to callbacks. */
function geminiSettings(llm: Fields): Fields {
  const { maxOutputTokens, temperature, topP, topK } = llm;
  return 'maxOutputTokens' in llm ? { maxOutputTokens, temperature, topP, topK } : {};
}

function messageOf(message: Message): PromptMessage {
  const { type, role, content, tool_calls, tool_call_id, name, additional_kwargs } =
    fieldsOf(message);
  return {
    role: ROLES.get(type) ?? String(type === 'generic' ? role : type),
    content,
    toolCalls: fieldsOf(additional_kwargs).function_call ?? tool_calls,
    toolCallId: tool_call_id,
    name,
  };
}
