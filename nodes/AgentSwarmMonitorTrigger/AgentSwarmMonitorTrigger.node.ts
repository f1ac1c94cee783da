import type { INodeType, ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import { legacyMonitorTrigger } from '../legacy/descriptions';
import { credentialTest } from '../shared/credentialTest';
import { triggerErrorOf } from '../shared/errors';
import { VersionedNode } from '../shared/versionedNode';
import { monitorTriggerDescription } from './description';
import { startMonitor, testMonitor } from './trigger';

const current: INodeType = {
  description: monitorTriggerDescription,

  methods: { credentialTest },

  async trigger(this: ITriggerFunctions): Promise<ITriggerResponse> {
    try {
      return this.getMode() === 'manual' ? testMonitor(this) : await startMonitor(this);
    } catch (error) {
      throw triggerErrorOf(this, error);
    }
  },
};

export class AgentSwarmMonitorTrigger extends VersionedNode {
  constructor() {
    super(current, legacyMonitorTrigger);
  }
}
