import type { ChildReport, ClosedBy } from '../../src/internal';

/**
 * What a child task means to its parent:
 *
 * | verdict | child |
 * |---|---|
 * | done | has a result, or is known to have output no items |
 * | failed | was dead-lettered, canceled or not sent; missed the deadline; is done, but lacks its result or the result's files |
 * | unneeded | had not ended when Continue When was met, or could no longer be met |
 */
export type ChildVerdict =
  | { readonly kind: 'done' | 'unneeded' }
  | { readonly kind: 'failed'; readonly reason: string; readonly message: string };

const failed = (reason: string, message: string): ChildVerdict => ({
  kind: 'failed',
  reason,
  message,
});

/**
 * @param isEmpty whether the child has output no items, and the node outputs items instead of reports
 * @param needsFiles whether Include Files is on
 */
export function verdictOf(
  child: ChildReport,
  closedBy: ClosedBy | undefined,
  isEmpty = false,
  needsFiles = false,
): ChildVerdict {
  const { state, late, reason = state, message, result, result_omitted: omitted } = child;
  // A late child stays unneeded even if it has a result by now, so that a retry of the parent gets the same items.
  const isDecidedEarly = closedBy === 'enough' || closedBy === 'hopeless';
  if (isDecidedEarly && (state === 'open' || late)) return { kind: 'unneeded' };
  switch (state) {
    case 'done':
      if (needsFiles && omitted?.reason === 'files_missing')
        return failed(omitted.reason, omitted.message);
      if (result !== undefined || isEmpty) return { kind: 'done' };
      return omitted ? failed(omitted.reason, omitted.message) : failed('no_result', NO_RESULT);
    case 'open':
      return failed('missed_deadline', message ? `${MISSED} ${message}` : MISSED);
    case 'canceled':
      return failed(reason, message ?? 'The task was canceled.');
    case 'dead_lettered':
    case 'unpublished':
      return failed(reason, message ?? reason);
  }
}

const MISSED = 'The task had not ended at the deadline.';
const NO_RESULT =
  "The task is done, but returned nothing. Make the worker's last node return an item, or give Task: Complete a Result.";
