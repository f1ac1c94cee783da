import { currentTime, DAY_MS } from '../../base/core/time';

/**
 * Age at which a price list counts as outdated. Providers release models every few weeks: two lists published a month
 * apart differed by eight chat models.
 */
const MAX_AGE_DAYS = 60;

/**
 * Returns whether a price list is outdated.
 *
 * @param date the price list's date, such as `2026-10-15`
 */
export function isPriceListOld(date: string, now = currentTime()): boolean {
  return now - Date.parse(date) > MAX_AGE_DAYS * DAY_MS;
}

/** Returns the warning shown next to costs that were calculated from an outdated price list. */
export function oldPriceListWarning(date: string): string {
  return `The price list dated ${date} is more than ${MAX_AGE_DAYS} days old, so costs may differ from the bill: update the package, or load a newer list with "agent-swarm prices load FILE".`;
}
