import { counted, figure } from '../../base/core/format';
import type { SpentBudget } from '../../base/domain/outcome';
import type { Wording } from '../../base/domain/wording';
import { formatDollars } from '../../llm/costReports/format';
import { dayIn } from '../../llm/spending/periods';
import { WHOLE_QUEUE } from './queueHolds';

/** How many held tenants a text names. */
const MAX_NAMED = 5;

export const HOW_TO_RELEASE =
  'Held tasks use no attempts, and continue by themselves. To continue sooner, raise the limit and publish the workflow. If the limit comes from elsewhere, use Retry Now after raising it.';

const untilOf = ({ until, timeZone }: SpentBudget): string =>
  `until ${dayIn(timeZone, until)} 00:00 (${timeZone})`;

const causeOf = ({ label, limitUsd }: SpentBudget): string =>
  `${label} (${formatDollars(limitUsd)}) is exhausted.`;

/**
 * Says what is held, why and until when.
 *
 * @param holds with that of the whole queue first
 */
export function wordingOfHolds(queue: string, holds: readonly SpentBudget[]): Wording {
  const [first] = holds;
  if (!first) return { text: `No budget holds queue "${queue}".`, hint: '' };
  const hint = HOW_TO_RELEASE;
  const isWhole = first.tenant === WHOLE_QUEUE;
  if (isWhole || holds.length === 1) {
    const held = isWhole ? `Queue "${queue}"` : `Tenant "${first.tenant}" in queue "${queue}"`;
    return { text: `${held} is held ${untilOf(first)}.`, detail: causeOf(first), hint };
  }
  const named = holds
    .slice(0, MAX_NAMED)
    .map((one) => `"${one.tenant}" ${untilOf(one)}: ${causeOf(one)}`);
  if (holds.length > MAX_NAMED) named.push(`And ${figure(holds.length - MAX_NAMED)} more.`);
  const text = `${counted(holds.length, 'tenant')} in queue "${queue}" are held.`;
  return { text, detail: named.join(' '), hint };
}
