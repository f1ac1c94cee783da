import {
  type CurrentAttempt,
  isStateless,
  type LiveToken,
  type NamedRequest,
  nameRequest,
  type PromptMessage,
} from '../../../src/internal';
import { type Fields, fieldsOf, type Message, type StartParams } from '../../internals/langchain';

const ROLES: ReadonlyMap<unknown, string> = new Map([
  ['human', 'user'],
  ['ai', 'assistant'],
]);

/**
 * Computes the response cache keys for a LangChain chat model request (see `nameRequest`). In the last argument, `llm`
 * is the model object.
 */
export function nameCall(
  token: LiveToken,
  model: string,
  messages: readonly Message[],
  params: StartParams | undefined,
  { llm, ...attempt }: Omit<CurrentAttempt, 'token'> & { readonly llm?: object } = {},
): NamedRequest | undefined {
  // Exclude `metadata` and `user` from the cache key, because they may contain the execution ID. All other parameters
  // affect the response.
  const { metadata: _metadata, user: _user, ...stated } = fieldsOf(params?.invocation_params);
  const settings = { ...geminiSettings(fieldsOf(llm)), ...stated };
  return nameRequest({ ...attempt, token }, { model, settings, messages: messages.map(messageOf) });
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
