import type { FC } from 'hono/jsx';

import { duration } from '../../../base/core/format';
import { currentTime } from '../../../base/core/time';

/**
 * Renders a timestamp in UTC, which `browser.js` converts to the user's time zone. A missing or invalid time is shown
 * as a dash.
 */
export const Time: FC<{ at: string | number | Date | null | undefined }> = ({ at }) => {
  const date = new Date(at ?? NaN);
  if (Number.isNaN(date.getTime())) return <>–</>;
  const iso = date.toISOString();
  return <time datetime={iso}>{`${iso.slice(0, 19).replace('T', ' ')} UTC`}</time>;
};

/** Formats a Unix time in ms relative to now, such as "in 25s" or "3m 04s ago". */
export function fromNow(at: number): string {
  const ms = at - currentTime();
  if (Math.abs(ms) < 1000) return 'now';
  return ms > 0 ? `in ${duration(ms)}` : `${duration(-ms)} ago`;
}
