import type { ISupplyDataFunctions } from 'n8n-workflow';

import { recordResponder } from '../../../nodes/lib/metering/responders';

/** Marks a mock model as supplied by a node without parameters. The responses of other models are never cached. */
export async function suppliedByNode<Model>(
  model: Model,
  record = recordResponder,
): Promise<Model> {
  const context = { getNode: () => ({ name: 'Model' }) } as ISupplyDataFunctions;
  await record(context, () => Promise.resolve({ response: model }));
  return model;
}
