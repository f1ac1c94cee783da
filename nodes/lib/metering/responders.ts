import type { ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import { type Fields, fieldsIn } from '../../../src/internal';
import { recordReads } from '../n8nInternals/runningExecution/nodeReads';

/**
 * Everything outside a request's body that decides who responds to it, and how: the server, the account and the
 * options. It contains secrets, so store only its hash.
 */
export interface Responder {
  readonly settings: unknown;
  readonly credentials: readonly Fields[];
}

/** By model object, so that the responder is also found behind Rate-Limited Chat Model and Model Selector. */
const responders = new WeakMap<object, Responder>();

/** Returns undefined if `recordResponder` did not see the model being supplied. */
export const responderOf = (model: unknown): Responder | undefined =>
  responders.get(fieldsIn(model));

/**
 * Runs the `supplyData` method of a model node. Its responder is the node with all the parameters and credentials that
 * it reads, which unlike a list of the model's properties cannot miss an option.
 */
export async function recordResponder(
  context: ISupplyDataFunctions,
  supply: () => Promise<SupplyData>,
): Promise<SupplyData> {
  const { parameters, credentials } = recordReads(context);
  const supplied = await supply();
  // eslint-disable-next-line no-restricted-properties -- the version of another package's node
  const { name, type, typeVersion } = context.getNode();
  // Copy the lists, so that a later read, for example to refresh a token, does not change the cache keys.
  responders.set(fieldsIn(supplied.response), {
    settings: [name, type, typeVersion, ...parameters],
    credentials: [...credentials],
  });
  return supplied;
}
