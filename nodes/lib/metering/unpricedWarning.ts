import type { IDataObject } from 'n8n-workflow';

import { hintOnce } from '../forms/hints';
import { recordOf, setWarning } from '../n8nInternals/runData/nodeRuns';
import type { ExecutionView } from './executionView';
import type { MeteredContext } from './tasksOfCall';

const UNPRICED = 'No price is known for';

/**
 * Removes a node's "no price is known" warning. Called once Report Usage has supplied a cost for all of the node's
 * requests.
 */
export function withdrawUnpricedWarning(context: object, node: string): void {
  const record = recordOf(context);
  if (record) setWarning(record, node, UNPRICED);
}

/**
 * The view for nodes of other packages, whose run data and output must not change. It only warns of a request that
 * escapes a budget because it has no price.
 *
 * @param limitOf returns the label of an applicable spending limit, if there is one
 */
export function warningView(
  context: MeteredContext,
  limitOf: () => string | undefined,
): ExecutionView {
  return {
    enter: ({ model }) => ({
      refused: () => undefined,
      ended({ used }) {
        const { cost_usd: cost, assumed_cost_usd: assumed } = (used ?? {}) as IDataObject;
        const limit = cost === null && assumed === undefined ? limitOf() : undefined;
        if (limit === undefined) return;
        const message = `${UNPRICED} the request to "${model as string}", so ${limit} does not cover it. Add Rate Limit: Report Usage with its Cost after this node.`;
        hintOnce(context, message, 'warning');
      },
    }),
  };
}
