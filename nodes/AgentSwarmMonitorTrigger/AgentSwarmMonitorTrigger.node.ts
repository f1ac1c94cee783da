import type { INodeType, ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import { credentialTest } from '../lib/forms/credentialTest';
import { triggerErrorOf } from '../lib/forms/errors';
import { LEGACY_MONITOR_TRIGGER, withLegacy } from '../lib/legacyForms/descriptions';
import { monitorTriggerDescription } from './description';
import { startMonitor, testMonitor } from './trigger';

export class AgentSwarmMonitorTrigger implements INodeType {
  description = withLegacy(monitorTriggerDescription, LEGACY_MONITOR_TRIGGER);

  methods = { credentialTest };

  async trigger(this: ITriggerFunctions): Promise<ITriggerResponse> {
    try {
      return this.getMode() === 'manual' ? testMonitor(this) : await startMonitor(this);
    } catch (error) {
      throw triggerErrorOf(this, error);
    }
  }
}
