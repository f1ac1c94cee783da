import {
  type IDataObject,
  type ISupplyDataFunctions,
  NodeConnectionTypes,
  type NodeOperationError,
} from 'n8n-workflow';

import {
  type Booking,
  type CallUsage,
  DOLLAR,
  type MeteredRequest,
  type ProviderLimits,
} from '../../../src/internal';

/** One LLM request as shown in n8n's execution view. */
export interface ShownRequest {
  ended(facts: IDataObject): void;
  refused(error: NodeOperationError): void;
}

export interface ExecutionView {
  enter(facts: IDataObject): ShownRequest;
}

type Context = Pick<ISupplyDataFunctions, 'addInputData' | 'addOutputData'>;

/** Shows each request as one run of the sub-node: its estimate as input, its result as output. */
export function executionView(context: Context): ExecutionView {
  const type = NodeConnectionTypes.AiLanguageModel;
  return {
    enter(facts) {
      const { index } = context.addInputData(type, [[{ json: facts }]]);
      return {
        ended: (more) => context.addOutputData(type, index, [[{ json: { ...facts, ...more } }]]),
        refused: (error) => context.addOutputData(type, index, error),
      };
    },
  };
}

export function tokensShown({ input, cached, output }: Partial<CallUsage>): IDataObject {
  return {
    ...(input !== undefined && { input_tokens: input }),
    ...(cached !== undefined && { cached_tokens: cached }),
    ...(output !== undefined && { output_tokens: output }),
  };
}

/** Formats the provider's per-minute limits, and the capacity that remained when it received the request. */
export function limitsShown({ limits }: ProviderLimits): IDataObject {
  const shown = Object.entries(limits).map(([name, { limit, remaining }]) => [
    name === 'total' ? 'tokens' : name === 'requests' ? name : `${name}_tokens`,
    { per_minute: limit, remaining },
  ]);
  return Object.fromEntries(shown) as IDataObject;
}

/**
 * Summarises a request for the execution view, using the same field names and units as the Rate Limit operations.
 * `used` is omitted if the request consumed nothing.
 */
export function factsOf(request: MeteredRequest, booking: Booking | undefined): IDataObject {
  const { waitedMs, waitedFor, reserved, attempts } = request;
  return {
    waited_seconds: waitedMs / 1000,
    ...(waitedFor !== undefined && { waited_for: waitedFor }),
    reserved: tokensShown(reserved),
    ...(attempts !== 1 && { requests: attempts }),
    ...(booking?.used.by && { used: usageShown(booking) }),
  };
}

function usageShown({ used, price, assumed }: Booking): IDataObject {
  return {
    ...tokensShown(used),
    cost_usd: price ? price.cost / DOLLAR : null,
    ...(assumed !== undefined && { assumed_cost_usd: assumed / DOLLAR }),
    counted_by: used.by,
    ...(price?.isEstimate && { is_estimated: true }),
    ...(price?.listDate !== undefined && { price_list_date: price.listDate }),
  };
}
