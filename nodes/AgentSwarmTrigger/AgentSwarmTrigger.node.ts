import type {
  IExecuteFunctions,
  INodeExecutionData,
  INodeType,
  ITriggerFunctions,
  ITriggerResponse,
} from 'n8n-workflow';

import { LEGACY_TRIGGER, withLegacy } from '../lib/legacyForms/descriptions';
import { searchRateLimits } from '../lib/forms/rateLimitFields';
import { credentialTest } from '../lib/forms/credentialTest';
import { nodeErrorOf, triggerErrorOf } from '../lib/forms/errors';
import { searchQueues } from '../lib/forms/queueFields';
import { triggerDescription } from './description';
import { beginExecution } from './executionStart';
import { readTestItems } from './testItems';
import { consumeQueue } from './trigger';

export class AgentSwarmTrigger implements INodeType {
  description = withLegacy(triggerDescription, LEGACY_TRIGGER);

  methods = {
    credentialTest,
    listSearch: { searchRateLimits, searchQueues },
  };

  async execute(this: IExecuteFunctions): Promise<INodeExecutionData[][]> {
    try {
      return [await (this.getMode() === 'manual' ? readTestItems(this) : beginExecution(this))];
    } catch (error) {
      throw nodeErrorOf(this.getNode(), error);
    }
  }

  async trigger(this: ITriggerFunctions): Promise<ITriggerResponse> {
    try {
      return await consumeQueue(this);
    } catch (error) {
      throw triggerErrorOf(this, error);
    }
  }
}
