import {
  type IExecuteFunctions,
  type INodeExecutionData,
  type INodeType,
  type IWebhookFunctions,
  type IWebhookResponseData,
  NodeOperationError,
} from 'n8n-workflow';

import { LEGACY_RUN_IN_PARALLEL, withLegacy } from '../legacy/descriptions';
import { runAgain } from '../internals/resume';
import { credentialTest } from '../shared/credentialTest';
import { nodeErrorOf } from '../shared/errors';
import { searchQueues } from '../shared/queueFields';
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
