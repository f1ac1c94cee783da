import type { FC } from 'hono/jsx';

import type { Snapshot } from '../../../operations/monitoring/snapshot';
import { Note } from '../ui/cards';

/** Shows a warning if one of today's models was priced from an outdated price list. */
export const PriceListWarning: FC<{ snapshot: Snapshot }> = ({ snapshot: { priceWarnings } }) =>
  priceWarnings?.length ? <Note>{priceWarnings.join(' ')}</Note> : null;
