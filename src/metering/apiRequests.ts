import { type Fields, fieldsIn, listIn, textIn } from '../costs/fields';
import type { PromptMessage } from './promptMessages';

/* Reads the JSON body of a request for text or embeddings, in the formats of OpenAI, Anthropic, Gemini, Ollama and Cohere. */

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
/** Fields that identify the caller without shaping the response. */
const LABEL_FIELDS = ['user', 'safety_identifier', 'prompt_cache_key', 'metadata'];
const NOT_SETTINGS = new Set([...SYSTEM_FIELDS, ...PROMPT_FIELDS, ...LABEL_FIELDS]);

const ROLES: ReadonlyMap<unknown, string> = new Map([
  ['developer', 'system'],
  ['model', 'assistant'],
]);

/** The prompt as messages. `name` holds the remaining fields of each message, so that they are part of the request's hash. */
export function messagesOfBody(body: Fields): PromptMessage[] {
  const read = (fields: readonly string[], role: string) =>
    fields.flatMap((field) => [body[field] ?? []].flat().map((entry) => messageOf(entry, role)));
  return [...read(SYSTEM_FIELDS, 'system'), ...read(PROMPT_FIELDS, 'user')];
}

function messageOf(entry: unknown, defaultRole: string): PromptMessage {
  const { content, parts, tool_calls: toolCalls, ...others } = fieldsIn(entry);
  // A request in a batch of Gemini's embeddings has its parts inside its content.
  const given = fieldsIn(content).parts ?? content ?? parts;
  // A text, a content block, or an item of the Responses API such as a function call.
  if (given == null && !toolCalls) return { role: defaultRole, content: entry };
  const role = ROLES.get(others.role) ?? textIn(others.role) ?? defaultRole;
  return {
    role,
    content: Array.isArray(given) ? given.map(typed) : given,
    toolCalls,
    name: others,
  };
}

/** Gemini's files get the `type` that those of other providers have. Otherwise their base64 would be counted as text. */
function typed(part: unknown): unknown {
  const fields = fieldsIn(part);
  const file = fields.inlineData ?? fields.inline_data ?? fields.fileData ?? fields.file_data;
  return file ? { ...fieldsIn(file), part, data: undefined, type: 'media' } : part;
}

/** Everything apart from the prompt that shapes the response. */
export const settingsOfBody = (body: Fields): Fields =>
  Object.fromEntries(Object.entries(body).filter(([name]) => !NOT_SETTINGS.has(name)));

/** Copies the options that Gemini and Ollama nest, such as the output token limit, to the top level of the body. */
export const flatOptionsOf = (body: Fields): Fields => ({
  ...body,
  ...fieldsIn(body.generationConfig ?? body.generation_config ?? body.options),
});

/** With any of these, the provider keeps or reads state, searches, or returns the prompt. */
const STATEFUL_FIELDS = [
  ...['conversation', 'previous_response_id', 'background', 'cachedContent', 'cached_content'],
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

/** Providers keep adding tools that they run themselves, so an unknown tool counts as server-side. */
function isClientTool(tool: Fields): boolean {
  if (tool.type !== undefined) return tool.type === 'function' || tool.type === 'custom';
  return (
    'input_schema' in tool || Object.keys(tool).every((key) => CLIENT_TOOL_FIELDS.includes(key))
  );
}
