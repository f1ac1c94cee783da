import { START_OVER } from '../../base/failures/startingPoint';

/** Returns advice for the user on how to fix a task's error. */
export function adviceFor(error: string, otherwise = 'Fix the cause, then retry.'): string {
  // This comes first, because n8n blames the credential for every HTTP 403, also for that of a rate limit.
  if (/\b429\b|too many requests|rate limit|quota exceeded for/i.test(error))
    return 'The provider is throttling requests: wait, or lower the rate limit.';
  if (/\b40[13]\b|unauthori[sz]ed|authori[sz]ation failed|api key|credential/i.test(error))
    return 'Fix the credential in n8n, then retry.';
  if (/\bbudget\b/i.test(error)) return 'Raise the budget, then retry.';
  return otherwise;
}

export const isSwarmCapReached = (error: string | null | undefined): boolean =>
  /exhausted: Max Cost per Swarm/.test(error ?? '');

/**
 * Returns advice for one or more dead letters.
 *
 * @param error their error or their cause, which ends with the reason
 * @param tooLate how many of them are known to be subtasks whose parent no longer waits
 */
export function replayAdvice(
  error: string | null | undefined,
  count: number,
  tooLate: number,
): string {
  if (isSwarmCapReached(error))
    return 'Raise Max Cost per Swarm, then start the swarm again. A replayed subtask keeps the old limit.';
  if (tooLate === 0 && error?.endsWith('(cannot_continue)'))
    return `If the finished writes may run again, ${START_OVER}.`;
  if (tooLate === 0 && error?.endsWith('(wait_timeout)'))
    return `To send new links for an approval, ${START_OVER}.`;
  if (tooLate === 0) return `Fix the cause, then replay ${count === 1 ? 'it' : 'them'}.`;
  return tooLate < count
    ? 'Fix the cause, then replay them. Some are subtasks whose parent no longer waits, and will not get the result.'
    : 'The parent no longer waits, and will not get the result of a replay. If the result is needed, fix the cause and run the workflow again.';
}
