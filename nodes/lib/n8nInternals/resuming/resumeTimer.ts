import {
  type IExecuteData,
  type IExecuteFunctions,
  type IRunExecutionData,
  WAIT_INDEFINITELY,
} from 'n8n-workflow';

import { additionalData, undeclared } from '../access/context';
import { n8nVersion } from '../access/environment';
import { isMissing, reportMissing } from '../access/report';
import { afterExecution, canFollowExecution } from '../runningExecution/execution';

/*
 * Uses n8n's own timer as the fallback for a resume request that never arrives.
 *
 * When the timer fires, n8n disables the node on top of the execution's stack and passes that node's input on as its
 * output. The execution is therefore saved with two entries for the waiting node: a placeholder without input, which
 * n8n disables and skips, and below it the real entry, which then runs.
 */

/** Suspends the execution, so that the running node runs again at `wakeAt` unless a request resumes it earlier. */
export async function suspendUntil(context: IExecuteFunctions, wakeAt: Date): Promise<void> {
  // Wait indefinitely at first; the wake-up time is set below. On a timed wake-up, n8n skips the top entry of the
  // execution stack, so a dummy entry must be in place first. Otherwise this node would be skipped and its input passed
  // on as results.
  await context.putExecutionToWait(WAIT_INDEFINITELY);
  const { runExecutionData, executeData } = undeclared(context);
  const stack = runExecutionData?.executionData?.nodeExecutionStack;
  if (!stack || !executeData?.data || !canFollowExecution(context) || isMissing('resume_timer')) {
    return reportMissing(context, 'resume_timer');
  }
  const entry = executeData as IExecuteData;
  // Turn the node's stack entry into an empty placeholder for n8n to skip on wake-up. Do so in this hook, just before
  // n8n pushes the entry back onto the stack. Until then, Retry On Fail may still need the entry's input.
  additionalData(context).hooks?.addHandler?.('nodeExecuteAfter', async () => {
    if (isPlaceholder(entry)) return;
    stack.unshift({ ...entry });
    entry.node = { ...entry.node, alwaysOutputData: false };
    entry.data = { main: [] };
    // Without this flag, n8n would notify the editor twice that the node has started.
    entry.metadata = { nodeWasResumed: true };
    await context.putExecutionToWait(wakeAt);
  });
  afterExecution(context, async ({ waitTill, data }) => {
    const [top, below] = data.executionData?.nodeExecutionStack ?? [];
    const isIntact = isPlaceholder(top) && below?.node.name === entry.node.name;
    if (waitTill && !isIntact) reportMissing(context, 'resume_timer');
  });
}

const isPlaceholder = (entry: IExecuteData | undefined): boolean => entry?.data.main?.length === 0;

/**
 * n8n arms an execution's wake-up timer up to 70 s before it is due. The extra 5 s allow for the duration of a resume
 * request.
 */
export const TIMER_LEAD_MS = 75_000;

/**
 * Returns whether n8n may already have started the wake-up timer of a suspended execution. Resuming by webhook is then
 * unsafe: the timer would still fire and cut short the execution's next wait, such as a wait for approval.
 */
export function isTimerArmed({ waitTill }: Pick<IRunExecutionData, 'waitTill'>): boolean {
  return new Date(waitTill ?? NaN).getTime() - Date.now() < TIMER_LEAD_MS;
}

/**
 * Returns whether the execution can safely wake up and suspend again. n8n 2.0 wrongly resumes a sub-workflow's caller
 * when the sub-workflow suspends a second time; 2.40 is the earliest version known to be unaffected.
 */
export function canSuspendAgain(context: object, version = n8nVersion()): boolean {
  if (!undeclared(context).runExecutionData?.parentExecution) return true;
  const [major = 0, minor = 0] = (version ?? '').split('.').map(Number);
  return major > 2 || (major === 2 && minor >= 40);
}
