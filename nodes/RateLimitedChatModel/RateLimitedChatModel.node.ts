import type { INodeType, ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import { LEGACY_CHAT_MODEL, withLegacy } from '../lib/legacyForms/descriptions';
import { searchRateLimits } from '../lib/forms/rateLimitFields';
import { credentialTest } from '../lib/forms/credentialTest';
import { rateLimitedChatModelDescription } from './description';
import { supplyModel } from './supplyModel';

export class RateLimitedChatModel implements INodeType {
  description = withLegacy(rateLimitedChatModelDescription, LEGACY_CHAT_MODEL);

  methods = {
    credentialTest,
    listSearch: { searchRateLimits },
  };

  async supplyData(this: ISupplyDataFunctions, itemIndex: number): Promise<SupplyData> {
    return await supplyModel(this, itemIndex);
  }
}
