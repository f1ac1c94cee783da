import type { INode } from 'n8n-workflow';

import { type Fields, fieldsIn } from '../../../../src/internal';
import { wantsFullResponse } from '../../n8nInternals/runningExecution/requestHelpers';
import type { RequestTarget } from './endpoint';

/*
 * The response cache holds only the JSON body of a response, because headers may contain cookies and values that go out
 * of date, such as the remaining rate limit. This file reads a node's parameters without evaluating them, so an
 * expression always rules out caching.
 */

/** The APIs that store each response unless the request sets `store` to false. */
const STORING_APIS = /\/(?:responses|interactions)\/?$/;
const BODY_FORMATS: readonly unknown[] = ['autodetect', 'json', 'text'];

/**
 * Whether the workflow gets anything from this request that a cached response cannot provide: its headers and status, or
 * the ID of a response that the provider has stored, which an earlier attempt may have deleted.
 */
export function exposesMoreThanContent(
  node: INode,
  { url, options }: RequestTarget,
  body: Fields,
): boolean {
  const isStored = Boolean(body.store ?? STORING_APIS.test(url.pathname));
  // With Simplify Output, the OpenAI node returns only the messages of a response.
  if (isStored && node.parameters.simplify !== true) return true;
  return wantsFullResponse(options) && !outputsOnlyBody(node);
}

/** Whether the node is known to discard the headers. HTTP Request asks its helper for them in any case. */
function outputsOnlyBody({ type, parameters }: INode): boolean {
  if (!/\.(?:httpRequest|httpRequestTool|toolHttpRequest)$/.test(type)) return false;
  const options = fieldsIn(parameters.options);
  const { pagination } = fieldsIn(options.pagination);
  if (pagination && fieldsIn(pagination).paginationMode !== 'off') return false;
  // Versions 1 and 2 of HTTP Request have `fullResponse` directly under Options.
  const { fullResponse, responseFormat } = fieldsIn(fieldsIn(options.response).response ?? options);
  return !fullResponse && BODY_FORMATS.includes(responseFormat ?? 'autodetect');
}
