import { counted, figure, sentence } from '../../base/core/format';
import type { Wording } from '../../base/domain/wording';
import { formatDollars } from '../../llm/costReports/format';
import { dayIn } from '../../llm/spending/periods';
import { hasKnownEnd, type HoldCause, isQuota, type QueueHold, WHOLE_QUEUE } from './queueHolds';

type Described = HoldCause & Pick<QueueHold, 'outlastsDeadline'>;

/** How many held tenants a text names. */
const MAX_NAMED = 5;

const OUTLASTS_DEADLINE =
  'Some tasks have a deadline before the expected end of the hold, and will then fail without running.';

export const howToRelease = (cause: HoldCause): string =>
  isQuota(cause)
    ? 'Held tasks use no attempts, and continue by themselves. To continue sooner, have the service raise the quota or switch to another account, and then use Retry Now.'
    : 'Held tasks use no attempts, and continue by themselves. To continue sooner, raise the limit and publish the workflow. If the limit comes from elsewhere, use Retry Now after raising it.';

function untilOf(cause: HoldCause): string {
  if (!isQuota(cause))
    return `until ${dayIn(cause.timeZone, cause.until)} 00:00 (${cause.timeZone})`;
  const time = `${new Date(cause.until).toISOString().slice(0, 16).replace('T', ' ')} (UTC)`;
  return hasKnownEnd(cause) ? `until ${time}` : `at least until ${time}`;
}

function limitOf(cause: HoldCause): string {
  if (!isQuota(cause)) return `${cause.label} (${formatDollars(cause.limitUsd)})`;
  const { host = 'the service', node } = cause.quota;
  return `The daily quota of ${host}${node === undefined ? '' : ` in node "${node}"`}`;
}

/** Names what holds a task, and until when. It quotes no error, which may be that of another task. */
export const describeHold = (cause: HoldCause): string =>
  `${limitOf(cause)} is exhausted ${untilOf(cause)}.`;

/**
 * Says what is held, why and until when.
 *
 * @param holds of one kind, with that of the whole queue first
 */
export function wordingOfHolds(queue: string, holds: readonly Described[]): Wording {
  const [first] = holds;
  if (!first) return { text: `Queue "${queue}" is not held.`, hint: '' };
  const hint = howToRelease(first);
  const warning = holds.some((hold) => hold.outlastsDeadline) ? [OUTLASTS_DEADLINE] : [];
  const isWhole = first.tenant === WHOLE_QUEUE;
  if (isWhole || holds.length === 1) {
    const held = isWhole ? `Queue "${queue}"` : `Tenant "${first.tenant}" in queue "${queue}"`;
    const error = isQuota(first) ? [`Last error: ${sentence(first.quota.message)}`] : [];
    const detail = [`${limitOf(first)} is exhausted.`, ...warning, ...error].join(' ');
    return { text: `${held} is held ${untilOf(first)}.`, detail, hint };
  }
  const named = holds
    .slice(0, MAX_NAMED)
    .map((hold) => `"${hold.tenant}" ${untilOf(hold)}: ${limitOf(hold)} is exhausted.`);
  if (holds.length > MAX_NAMED) named.push(`And ${figure(holds.length - MAX_NAMED)} more.`);
  const text = `${counted(holds.length, 'tenant')} in queue "${queue}" are held.`;
  return { text, detail: [...named, ...warning].join(' '), hint };
}
