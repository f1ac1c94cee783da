import type { FC } from 'hono/jsx';

import type { UsageReport } from '../../../base/domain/usage';
import { priceListWarning } from '../../../llm/costReports/format';
import { Note } from '../ui/cards';

/** Shows a warning if the costs were calculated from an outdated price list. */
export const PriceListWarning: FC<{ usage: UsageReport | undefined; day?: string }> = ({
  usage,
  day,
}) => {
  const [warning] = priceListWarning(usage, day);
  return warning ? <Note>{warning}</Note> : null;
};
