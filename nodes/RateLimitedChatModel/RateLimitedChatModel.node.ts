import type { INodeType, ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import { legacyChatModel } from '../legacy/descriptions';
import { searchRateLimits } from '../shared/rateLimitFields';
import { credentialTest } from '../shared/credentialTest';
import { VersionedNode } from '../shared/versionedNode';
import { rateLimitedChatModelDescription } from './description';
import { supplyModel } from './supplyModel';

const current: INodeType = {
  description: rateLimitedChatModelDescription,

  methods: {
    credentialTest,
    listSearch: { searchRateLimits },
  },

  async supplyData(this: ISupplyDataFunctions, itemIndex: number): Promise<SupplyData> {
    return await supplyModel(this, itemIndex);
  },
};

export class RateLimitedChatModel extends VersionedNode {
  constructor() {
    super(current, legacyChatModel);
  }
}
