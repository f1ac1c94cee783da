import type { FC } from 'hono/jsx';

import { currentTime } from '../../../core/time';
import { duration } from './format';

/** In UTC. `browser.js` converts it to the reader's time zone. A time that cannot be parsed is unknown. */
export const Time: FC<{ at: string | number | Date | null | undefined }> = ({ at }) => {
  const date = new Date(at ?? NaN);
  if (Number.isNaN(date.getTime())) return <>–</>;
  const iso = date.toISOString();
  return <time datetime={iso}>{`${iso.slice(0, 19).replace('T', ' ')} UTC`}</time>;
};

/** Such as "in 25s" and "3m 04s ago". @param at ms since 1970 */
export function fromNow(at: number): string {
  const ms = at - currentTime();
  if (Math.abs(ms) < 1000) return 'now';
  return ms > 0 ? `in ${duration(ms)}` : `${duration(-ms)} ago`;
}
