import {
  type IExecuteFunctions,
  type INodeExecutionData,
  type INodeType,
  type IWebhookFunctions,
  type IWebhookResponseData,
  NodeOperationError,
} from 'n8n-workflow';

import { LEGACY_RUN_IN_PARALLEL, withLegacy } from '../lib/legacyForms/descriptions';
import { runAgain } from '../lib/n8nInternals/resuming/resume';
import { credentialTest } from '../lib/forms/credentialTest';
import { nodeErrorOf } from '../lib/forms/errors';
import { searchQueues } from '../lib/forms/queueFields';
import { runInParallelDescription } from './description';
import { failedItems } from './failures';
import { outputsOf } from './output';
import { runInParallel } from './run';

/**
 * A separate node rather than an Agent Swarm operation, because it needs a webhook to resume, and n8n treats any node
 * with a webhook as a trigger.
 */
export class RunInParallel implements INodeType {
  description = withLegacy(runInParallelDescription, LEGACY_RUN_IN_PARALLEL);

  methods = {
    credentialTest,
    listSearch: { searchQueues },
  };

  async execute(this: IExecuteFunctions): Promise<INodeExecutionData[][]> {
    try {
      return await runInParallel(this);
    } catch (error) {
      // With On Error set to continue, return error items. If the node threw instead, n8n would pass the node's input
      // items on as if they were its results.
      if (this.continueOnFail()) {
        return outputsOf(this, [failedItems(this, error, [...this.getInputData().keys()])]);
      }
      throw error instanceof NodeOperationError ? error : nodeErrorOf(this.getNode(), error);
    }
  }

  async webhook(this: IWebhookFunctions): Promise<IWebhookResponseData> {
    return runAgain(this);
  }
}
