import type { RunError } from '../../../src/base/domain/outcome';
import { TestHost } from './world';

/** Retry settings: a failed task is retried after at most 200 ms. */
export const SOON = { baseMs: 200, factor: 1 } as const;

export const failure = (error: Partial<RunError> = {}) =>
  ({ kind: 'failed', error: { name: 'Error', message: 'no', ...error } }) as const;

/** Returns a `TestHost` whose first `times` runs fail, and whose later runs succeed. */
export function failingRuns(times: number, error: Partial<RunError> = {}): TestHost {
  let left = times;
  return new TestHost(() => (left-- > 0 ? failure(error) : { kind: 'succeeded' }));
}
