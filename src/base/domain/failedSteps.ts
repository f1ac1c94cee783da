import { mask } from '../core/mask';
import { shorten } from '../core/text';

/*
 * A failed step is an error that did not keep its task from being done. Tasks and groups store the steps as JSON, in the
 * form in which they are reported.
 */

/** The kinds of failed step, each with the words that follow the node's name. */
const KINDS = {
  tool: 'failed in its last call as a tool',
  continued: 'failed, and the workflow continued',
  error_output: 'failed, and the workflow took its error output',
  /** The error ended the execution, but Complete or Hand Off had run. */
  after_completion: 'failed after the task was done',
  /** For example, a repeated look-up has found the row that the failed write had created after all. */
  bypassed: 'failed in an earlier attempt, and the workflow did not reach it again',
} as const;

export interface FailedStep {
  readonly kind: keyof typeof KINDS;
  readonly node: string;
  /** The name of the sub-workflow that has the node. */
  readonly workflow?: string | undefined;
  /** The message of the first error. */
  readonly message: string;
  readonly http_status?: number | undefined;
  /** The number of failed items or tool calls. */
  readonly count: number;
}

const MAX_STEPS = 10;
const MAX_MESSAGE = 300;
const MAX_NAME = 128;

/** Combines the steps of each node, and keeps the first `MAX_STEPS`. */
export function mergeSteps(steps: readonly FailedStep[]): FailedStep[] {
  const merged = new Map<string, FailedStep>();
  for (const step of steps) {
    const key = JSON.stringify([step.kind, step.workflow, step.node]);
    const first = merged.get(key);
    merged.set(key, first ? { ...first, count: first.count + step.count } : step);
  }
  return [...merged.values()].slice(0, MAX_STEPS);
}

/** Returns the steps in their stored form, bounded and with secrets masked, or undefined if there are none. */
export function serializeSteps(steps: readonly FailedStep[] = []): string | undefined {
  if (steps.length === 0) return undefined;
  const bounded = mergeSteps(steps).map((step) => ({
    ...step,
    node: shorten(step.node, MAX_NAME),
    workflow: step.workflow && shorten(step.workflow, MAX_NAME),
    message: shorten(mask(step.message), MAX_MESSAGE),
  }));
  return JSON.stringify(bounded);
}

/** Names a step's node, such as `"Store" in "Save invoice"`. */
export const nameOfStep = ({ node, workflow }: FailedStep): string =>
  workflow === undefined ? `"${node}"` : `"${node}" in "${workflow}"`;

/** Says what happened to a step, without its message. */
export function describeStep(step: FailedStep): string {
  // A later release may store other kinds.
  const what = (KINDS[step.kind] as string | undefined) ?? 'failed';
  return `${nameOfStep(step)} ${what}${step.count > 1 ? ` (${step.count} times)` : ''}`;
}
