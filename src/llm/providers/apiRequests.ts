import { type Fields, fieldsIn, listIn, stringIn } from '../../base/core/fields';
import type { PromptMessage } from './promptMessages';

/*
 * Parses the JSON bodies of text and embedding requests in the formats of OpenAI, Anthropic, Gemini, Ollama and Cohere.
 */

const SYSTEM_FIELDS = ['system', 'instructions', 'systemInstruction', 'system_instruction'];
const PROMPT_FIELDS = [
  'messages',
  'contents',
  'input',
  'inputs',
  'prompt',
  'content',
  'requests',
  'texts',
];
const NOT_SETTINGS = new Set([...SYSTEM_FIELDS, ...PROMPT_FIELDS]);

const ROLES: ReadonlyMap<unknown, string> = new Map([
  ['developer', 'system'],
  ['model', 'assistant'],
]);

/**
 * Extracts the prompt as a list of messages. Fields other than a message's content and tool calls are packed into its
 * `name`, so that they also affect the response cache key.
 */
export function messagesOfBody(body: Fields): PromptMessage[] {
  const read = (fields: readonly string[], role: string) =>
    fields.flatMap((field) => [body[field] ?? []].flat().map((entry) => messageOf(entry, role)));
  return [...read(SYSTEM_FIELDS, 'system'), ...read(PROMPT_FIELDS, 'user')];
}

function messageOf(entry: unknown, defaultRole: string): PromptMessage {
  const { content, parts, tool_calls: toolCalls, ...others } = fieldsIn(entry);
  // In Gemini's batch embedding requests, `parts` is nested inside `content`.
  const given = fieldsIn(content).parts ?? content ?? parts;
  // The entry is not a chat message, but a string, a content block or a Responses API item such as a function call.
  if (given == null && !toolCalls) return { role: defaultRole, content: entry };
  const role = ROLES.get(others.role) ?? stringIn(others.role) ?? defaultRole;
  return {
    role,
    content: Array.isArray(given) ? given.map(typed) : given,
    toolCalls,
    name: others,
  };
}

/**
 * Adds a `type` to Gemini's file parts, as other providers' parts have. Otherwise their base64 data would be counted as
 * text.
 */
function typed(part: unknown): unknown {
  const fields = fieldsIn(part);
  const file = fields.inlineData ?? fields.inline_data ?? fields.fileData ?? fields.file_data;
  return file ? { ...fieldsIn(file), part, data: undefined, type: 'media' } : part;
}

/** Returns the request fields other than the prompt. */
export const settingsOfBody = (body: Fields): Fields =>
  Object.fromEntries(Object.entries(body).filter(([name]) => !NOT_SETTINGS.has(name)));

/** Copies the options that Gemini and Ollama nest, such as the output token limit, to the top level of the body. */
export const flatOptionsOf = (body: Fields): Fields => ({
  ...body,
  ...fieldsIn(body.generationConfig ?? body.generation_config ?? body.options),
});

/**
 * A request that sets any of these fields cannot be cached. They tell the provider to use stored state, to run a
 * search, or to echo the prompt.
 */
const STATEFUL_FIELDS = [
  ...['conversation', 'previous_response_id', 'background', 'cachedContent', 'cached_content'],
  ...['conversation_id', 'previous_interaction_id', 'session_id', 'connectors', 'preset'],
  ...['container', 'mcp_servers', 'data_sources', 'plugins', 'echo'],
  ...['web_search_options', 'search_parameters', 'enable_search'],
];
const SEARCHING_MODELS = /sonar|compound|(?<!re)search|deep-?research|:online/;
const CLIENT_TOOL_FIELDS = ['functionDeclarations', 'function_declarations'];

/** Whether the response depends only on the request, and the request has no side effects. Only then may it be reused. */
export function isStateless(model: string, body: Fields): boolean {
  const isSet = (value: unknown) => (Array.isArray(value) ? value.length > 0 : Boolean(value));
  return (
    !STATEFUL_FIELDS.some((name) => isSet(body[name])) &&
    fieldsIn(body.prompt).id === undefined &&
    !SEARCHING_MODELS.test(model) &&
    listIn([body.tools ?? []].flat()).every(isClientTool)
  );
}

/**
 * Whether the caller runs this tool. Unknown tools are assumed to run at the provider, because providers keep adding
 * such tools.
 */
function isClientTool(tool: Fields): boolean {
  if (tool.type !== undefined) return tool.type === 'function' || tool.type === 'custom';
  return (
    'input_schema' in tool || Object.keys(tool).every((key) => CLIENT_TOOL_FIELDS.includes(key))
  );
}
