import {
  type IExecuteFunctions,
  type INodeExecutionData,
  type INodeType,
  NodeOperationError,
} from 'n8n-workflow';

import { LEGACY_AGENT_SWARM, withLegacy } from '../lib/legacyForms/descriptions';
import { followResumed } from '../lib/executions/executionEnd';
import { watchPaidNodes } from '../lib/executions/unmetered/watch';
import { checkNode } from '../lib/n8nInternals/checks';
import { continueMetering } from '../lib/metering/continueMetering';
import { searchRateLimits } from '../lib/forms/rateLimitFields';
import { credentialTest } from '../lib/forms/credentialTest';
import { searchConsumedQueues, searchQueues } from '../lib/forms/queueFields';
import { redisIfChosen, redisSettingsIfChosen } from './credentials';
import { agentSwarmDescription } from './description';
import type { Operation } from './operation';
import { OPERATIONS } from './operations';

export class AgentSwarm implements INodeType {
  description = withLegacy(agentSwarmDescription, LEGACY_AGENT_SWARM);

  methods = {
    credentialTest,
    listSearch: { searchRateLimits, searchConsumedQueues, searchQueues },
  };

  async execute(this: IExecuteFunctions): Promise<INodeExecutionData[][]> {
    const resource = this.getNodeParameter('resource', 0);
    const operation = this.getNodeParameter('operation', 0);
    const operations: Record<string, Record<string, Operation>> = OPERATIONS;
    const chosen = operations[resource]?.[operation];
    if (!chosen) {
      throw new NodeOperationError(
        this.getNode(),
        `This version of the node has no operation "${operation}" for resource "${resource}".`,
        { description: 'Choose another operation, or update n8n-nodes-agent-swarm.' },
      );
    }
    checkNode(this);
    followResumed(this, () => redisIfChosen(this));
    await continueMetering(this, () => redisSettingsIfChosen(this));
    await watchPaidNodes(this);
    return [await chosen.execute(this)];
  }
}
