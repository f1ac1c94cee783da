import { followingPlanIn } from '../executions/meteringPlan';
import { onExecutionStart } from '../n8nInternals/runningExecution/lifecycle';
import type * as Adoption from './adoptExecution';
import { callerMeters } from './callerMeters';

// eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` would keep the old code after an update
const adoption = () => require('./adoptExecution') as typeof Adoption;

/**
 * Makes metering follow a task into its sub-workflows, and into its resumed and manually retried executions. Every n8n
 * process calls this at startup, so the engine is loaded only once an execution belongs to a task.
 */
export function followTasks(): void {
  onExecutionStart(({ caller, flow, failedCall, beforeFirstNode }) => {
    const inherited = caller && callerMeters.get(caller);
    const plan = inherited?.plan ?? followingPlanIn(flow);
    if (!plan) return;
    if (failedCall) adoption().failWithCallee(failedCall);
    beforeFirstNode(
      async (context) => await adoption().adoptExecution(context, { plan, inherited }),
    );
  });
}
