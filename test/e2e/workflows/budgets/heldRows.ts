import type { NodeDraft } from '../../../support/nodes/workflowNodes';
import { builtIn, draft, inTurn, publish } from '../../../support/nodes/workflowNodes';
import { parallelCallers } from '../../../support/workflows/parallelCallers';
import { retrySteps } from '../../../support/workflows/retrySteps';
import { chain } from '../../../support/workflows/shapes/steps';

export const BUDGET = 'Max Cost per Day of "Trigger" ($0.00) is exhausted';

/** Calls `retrySteps`, and adds steps for workflows that send rows to a worker whose budget is spent. */
export function heldRows() {
  const steps = retrySteps();
  const callers = () => parallelCallers(steps.world);
  const report = builtIn('Report', 'set', 3.4, {
    mode: 'raw',
    jsonOutput:
      "={{ { output: $input.all().map(({ json }) => json.reason + ': ' + json.message).join(' | ') } }}",
  });
  return {
    ...steps,
    callers,
    spentWorker: (queue: string, budget = {}) =>
      steps.worker(queue, chain, { trigger: { budget: { maxCostPerDay: 0, ...budget } } }),
    /** A Run in Parallel node with two rows. */
    rows: (queue: string, more = {}) =>
      callers().parallel('[{"text": "a"}, {"text": "b"}]', { queue, ...more }),
    /** Publishes `before`, whose last node is Run in Parallel. Its Failed output leads to a report, and then to `after`. */
    publishCaller(before: NodeDraft[], after: NodeDraft[] = []) {
      const rest = [{ ...report, executeOnce: true }, ...after];
      const links = [
        ...inTurn(...before.map(({ name }) => name)),
        { from: 'Parallel', output: 1, to: 'Report' },
        ...inTurn(...rest.map(({ name }) => name)),
      ];
      return publish(steps.world.n8n, draft('caller', [...before, ...rest], links));
    },
  };
}

/** The messages of the rows in a report. */
export const messagesIn = (body = ''): string[] =>
  (JSON.parse(body) as { output: string }).output.split(' | ');

export const failedAtOnce = Array(2).fill(
  expect.stringContaining(`budget_exceeded: The task was held: ${BUDGET}`),
);
