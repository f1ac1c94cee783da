import type { INode } from 'n8n-workflow';

import {
  factsOfStored,
  type Fields,
  flatOptionsOf,
  isObject,
  isStateless,
  jsonIn,
  messagesOfBody,
  type ModelRequest,
  type PromptMessage,
  restoredBody,
  settingsOfBody,
  withoutModelsPrefix,
} from '../../../../src/internal';
import {
  helperResult,
  isStream,
  modelInForm,
} from '../../n8nInternals/runningExecution/requestHelpers';
import { type Estimating, readRequest } from '../chatModels/estimate';
import type { PlainReuse } from '../nodeRequests';
import type { RequestTarget } from './endpoint';
import { exposesMoreThanContent } from './nodeOutputs';

/** An HTTP request to a paid API, before it is sent. */
export interface ApiRequest extends RequestTarget {
  /** The parsed request body. Empty if it cannot be read, for example because it is a stream. */
  readonly body: Fields;
  readonly request: ModelRequest;
  readonly reuse: PlainReuse<unknown> | undefined;
}

interface Sender {
  /** The response is reused only if the node is known, because its settings determine what it exposes. */
  readonly node?: INode;
  /** The result of `HelperCall.readCredential`. */
  readonly credential?: Fields | undefined;
}

const MEDIA_MODELS = /-(?:image|tts)\b/;

export function readApiRequest(
  target: RequestTarget,
  estimating: Estimating,
  { node, credential }: Sender = {},
): ApiRequest {
  const { api, options } = target;
  const body = bodyOf(options);
  const named = api.model ?? (typeof body.model === 'string' ? body.model : '');
  const model = withoutModelsPrefix(named) || api.operation;
  if (api.kind === 'images' || api.kind === 'other') {
    const request = { model, input: 0, output: 0, mayBeUnpriced: true };
    return { ...target, body, request, reuse: undefined };
  }
  const messages = messagesOfBody(body);
  const estimated = estimate(messages, { ...flatOptionsOf(body), model }, estimating);
  const isMedia = estimated.outputModalities !== undefined || MEDIA_MODELS.test(model);
  const request: ModelRequest = {
    ...estimated,
    // Estimate at least one token, because even an exhausted budget admits a request with an estimated cost of zero.
    ...(api.kind === 'embeddings' && { input: estimated.input || 1, output: 0, maxOutput: 0 }),
    // Users enter prices by model name, so do not require a price for a request that has no model name.
    mayBeUnpriced: isMedia || named === '',
  };
  const isReusable =
    !isMedia &&
    messages.length > 0 &&
    !body.stream &&
    isStateless(model, body) &&
    node !== undefined &&
    !exposesMoreThanContent(node, target, body);
  const { body: _body, form: _form, formData: _formData, ...transport } = options;
  const reuse: PlainReuse<unknown> = {
    content: { model, messages, settings: settingsOfBody(body) },
    responder: credential && { settings: [target.url.href, transport], credentials: [credential] },
    isNeverAtFault: api.kind === 'embeddings',
    factsOf: (stored) => factsOfStored(api.kind, stored),
    restore: (stored) => helperResult(options, restoredBody(stored, body)),
  };
  return { ...target, body, request, reuse: isReusable ? reuse : undefined };
}

function estimate(messages: PromptMessage[], options: Fields, how: Estimating): ModelRequest {
  const given = messages.map(({ content, toolCalls, name }) =>
    typeof content === 'string' && !name ? content : { content, tool_calls: toolCalls },
  );
  return readRequest(given, { invocation_params: options }, undefined, how);
}

export function bodyOf({ body, formData, form }: Fields): Fields {
  const given = body ?? formData ?? form;
  // Skip buffers that are not JSON. Decoding a file would copy it, and would throw if it exceeds the maximum string
  // length.
  if (Buffer.isBuffer(given) && !given.subarray(0, 1024).toString().trimStart().startsWith('{')) {
    return {};
  }
  const isText = typeof given === 'string' || Buffer.isBuffer(given);
  const parsed = isText ? jsonIn(given.toString()) : given;
  if (!isObject(parsed)) return {};
  return isStream(parsed) ? { model: modelInForm(parsed) } : parsed;
}
