import { verdictOf } from '../../../../nodes/RunInParallel/verdict';
import type { ClosedBy } from '../../../../src/base/domain/groups';
import { omission } from '../../../../src/base/domain/result';
import type { ChildReport } from '../../../../src/engine/groups/get';

const late = true;

test.each<[Partial<ChildReport>, ClosedBy, string]>([
  [{ state: 'done', result: 0 }, 'all', 'done'],
  [{ state: 'done', result: {}, result_omitted: omission('binary_data') }, 'all', 'done'],
  [{ state: 'done', result: 1, late }, 'deadline', 'done'],
  [{ state: 'done', result_omitted: omission('expired') }, 'all', 'expired'],
  [{ state: 'done', result_omitted: omission('too_large') }, 'enough', 'too_large'],
  [{ state: 'done' }, 'all', 'no_result'],
  [{ state: 'open' }, 'deadline', 'missed_deadline'],
  [{ state: 'canceled' }, 'enough', 'canceled'],
  [{ state: 'dead_lettered', reason: 'budget_exceeded' }, 'hopeless', 'budget_exceeded'],
  [{ state: 'open' }, 'enough', 'unneeded'],
  [{ state: 'open' }, 'hopeless', 'unneeded'],
  [{ state: 'done', result: 1, late }, 'enough', 'unneeded'],
  [{ state: 'canceled', late }, 'enough', 'unneeded'],
])('the child %j of a group that was closed by "%s" counts as %s', (child, closedBy, expected) => {
  const verdict = verdictOf(child as ChildReport, closedBy);
  expect(verdict.kind === 'failed' ? verdict.reason : verdict.kind).toBe(expected);
});
