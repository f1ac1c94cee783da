import type { IExecuteFunctions, NodeOutput } from 'n8n-workflow';

import { isMeteredNode } from '../../../../src/internal';
import { markMetered } from '../../executions/meteredRuns';
import { reportMissing } from '../../n8nInternals/access/report';
import {
  afterToolCall,
  interceptRequests,
} from '../../n8nInternals/runningExecution/requestHelpers';
import { type Adapter, closingWith } from '../adapter';
import type { ExecutionMeter } from '../executionMeter';
import type { MeteredContext } from '../tasksOfCall';
import { HttpRun } from './httpRun';

/* n8n appends `Tool` to the type of a node that an agent uses as a tool. */
const HTTP_NODES =
  /^(?:n8n-nodes-base\.httpRequest(?:Tool)?|@n8n\/n8n-nodes-langchain\.toolHttpRequest)$/;

/**
 * Measures the LLM usage of the HTTP Request node and of AI provider nodes such as OpenAI and Anthropic. It does so by
 * wrapping n8n's request helpers each time such a node runs.
 */
export const httpAdapter: Adapter = {
  matches: (name) => isMeteredNode(name) || HTTP_NODES.test(name),

  async execute(meter, context, run) {
    const isVendor = isMeteredNode(context.getNode().type);
    const http = start(meter, context, isVendor);
    if (!http) return await run();
    let output: NodeOutput | undefined;
    try {
      output = await run();
    } catch (error) {
      // If metering rejected a request, throw that original error. The node replaces it with an error of its own, which
      // lacks the reason and the retry delay.
      throw http.fatalError ?? http.refusal ?? error;
    } finally {
      await http.close();
      // Detect requests that escaped metering. If an AI provider's node has results but never called an n8n request
      // helper, it must have used another HTTP client.
      const isBypassed =
        isVendor && (usesSdk(context) || (!http.hasRequested && hasResults(output)));
      if (!isBypassed && !http.hasUnknownRequest) markMetered(context);
    }
    if (http.fatalError) throw http.fatalError;
    return output;
  },

  /** Meters the older HTTP Request Tool, which sends its requests when the agent calls it. */
  supplied(meter, context, supplied) {
    const http = start(meter, context, false);
    if (!http) return Promise.resolve(supplied);
    afterToolCall(context, () => {
      if (!http.hasUnknownRequest) markMetered(context);
    });
    return Promise.resolve(closingWith(supplied, () => http.close()));
  },
};

function start(
  meter: ExecutionMeter,
  context: MeteredContext,
  isVendor: boolean,
): HttpRun | undefined {
  const http = new HttpRun(meter, context, isVendor);
  if (interceptRequests(context, http.intercept)) return http;
  reportMissing(context, 'request_helpers');
  return undefined;
}

/**
 * Whether the node runs OpenAI's "Message an Assistant" operation. That operation uses OpenAI's SDK instead of n8n's
 * request helpers, so it is not metered. It can cost money even if it fails.
 */
function usesSdk(context: IExecuteFunctions): boolean {
  const { resource, operation = 'message' } = context.getNode().parameters;
  return resource === 'assistant' && operation === 'message';
}

/**
 * Returns whether the output has any non-error items. With On Error set to Continue, a node that failed before its
 * first request still outputs error items.
 */
const hasResults = (output: NodeOutput | undefined): boolean =>
  Array.isArray(output) && output.flat().some(({ json }) => json.error === undefined);
