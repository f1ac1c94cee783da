import type { FC } from 'hono/jsx';

import { formatCost } from '../../../costs/format';

/** For a large figure: "at least" and "about" are set small. */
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
