import type { FC } from 'hono/jsx';

import { formatCost } from '../../../llm/costReports/format';

/** Shows a cost as a headline figure, with any qualifier ("at least", "about") in small type. */
export const Cost: FC<{ usage: Parameters<typeof formatCost>[0] }> = ({ usage }) => {
  const text = formatCost(usage);
  const at = Math.max(0, text.indexOf('$'));
  return (
    <>
      {at > 0 && <small>{text.slice(0, at)}</small>}
      {text.slice(at)}
    </>
  );
};
