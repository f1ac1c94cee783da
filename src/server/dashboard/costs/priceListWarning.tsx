import type { FC } from 'hono/jsx';

import { priceListWarning } from '../../../costs/format';
import type { UsageReport } from '../../../domain/usage';
import { Note } from '../ui/cards';

/** See `priceListWarning`. */
export const PriceListWarning: FC<{ usage: UsageReport | undefined; day?: string }> = ({
  usage,
  day,
}) => {
  const [warning] = priceListWarning(usage, day);
  return warning ? <Note>{warning}</Note> : null;
};
