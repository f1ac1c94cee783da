import type { INodeType, ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import { LEGACY_MONITOR_TRIGGER, withLegacy } from '../legacy/descriptions';
import { credentialTest } from '../shared/credentialTest';
import { triggerErrorOf } from '../shared/errors';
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
