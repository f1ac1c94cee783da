/** Returns advice for the user on how to fix a task's error. */
export function adviceFor(error: string): string {
  if (/\b40[13]\b|unauthori[sz]ed|authori[sz]ation failed|api key|credential/i.test(error))
    return 'Fix the credential in n8n, then retry.';
  if (/\b429\b|too many requests|rate limit/i.test(error))
    return 'The provider is throttling requests: wait, or lower the rate limit.';
  if (/\bbudget\b/i.test(error)) return 'Raise the budget, then retry.';
  return 'Fix the cause, then retry.';
}
