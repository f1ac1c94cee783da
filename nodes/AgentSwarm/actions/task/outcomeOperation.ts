import type { IDataObject } from 'n8n-workflow';

import {
  getOrInsert,
  type LiveToken,
  type NodeOutcome,
  reportOutcomeWithRetry,
  type WithRedis,
} from '../../../../src/internal';
import { verifyTokenForChange } from '../../../lib/executions/deliveryFinder';
import { noteCompletion } from '../../../lib/executions/skipErrorWorkflow';
import { field, type Form } from '../../../lib/forms/fields';
import { hintOnce } from '../../../lib/forms/hints';
import { fromAi } from '../../../lib/forms/toolFields';
import {
  type Operation,
  type OperationTexts,
  passThroughOperation,
  type OperationContext,
  type WithOptions,
} from '../../operation';
import { taskField } from './fields';

export const reasonField = field.text(
  'Reason',
  'Shown in the history of the task and in its dead letter',
  {
    placeholder: 'e.g. The document is empty',
    toolDefault: fromAi('reason', 'The reason in one sentence, for the person who reads it'),
  },
);

type ReadOfTask<T> = (index: number, delivery: string) => T | Promise<T>;

/** An operation that updates the task to which an input item belongs, such as Complete or Report Progress. */
interface TaskOperation<F extends Form, O extends Form, T> extends OperationTexts {
  readonly fields: F;
  /** The operation's own options. The shared options "Delivery" and "Include Result" are added automatically. */
  readonly options?: O;
  /**
   * A word for what the operation did, such as "completed". It names the output field that holds the result. Error
   * messages also use it to describe the items that succeeded.
   */
  readonly result: string;
  /** A phrase that says what the operation's result contains, for the help text of the Include Result option. */
  readonly holds: string;
  /** Whether the task is done after `report`. */
  readonly completes?: boolean;
  /** Called once per node run. Returns a function that reads an item's `value`, which is then passed to `report`. */
  read(
    run: OperationContext<WithOptions<F, O>>,
    withRedis: WithRedis,
  ): ReadOfTask<T> | Promise<ReadOfTask<T>>;
  report(
    withRedis: WithRedis,
    task: LiveToken,
    value: T,
    stop: AbortSignal | undefined,
    warn: (message: string) => void,
  ): Promise<IDataObject>;
  /** Returns the result for a manual test run, in which nothing is recorded. */
  preview(value: T): IDataObject;
}

/** Defines an operation that calls `report` once per task, however many input items belong to that task. */
export function taskOperation<F extends Form, O extends Form, T>(
  operation: TaskOperation<F, O, T>,
): Operation {
  return passThroughOperation({
    ...operation,
    options: { delivery: taskField.delivery, ...operation.options },
    async prepare(run, withRedis) {
      const { context, parameters, finder } = run;
      const given = parameters.text('options.delivery', taskField.delivery.displayName);
      const own = run as unknown as OperationContext<WithOptions<F, O>>;
      const read = await operation.read(own, withRedis);
      const reports = new Map<string, Promise<IDataObject>>();
      const warn = (message: string) => hintOnce(context, message, 'warning');
      return async (index) => {
        const delivery = await finder.find(index, given(index));
        const value = await read(index, delivery);
        const token = await verifyTokenForChange(context, delivery, withRedis);
        if (token.test) return { ...operation.preview(value), test: true };
        const result = await getOrInsert(reports, delivery, () =>
          operation.report(withRedis, token, value, context.getExecutionCancelSignal(), warn),
        );
        if (operation.completes) noteCompletion(context);
        return result;
      };
    },
  });
}

/** Defines an operation that sets the task's outcome: Complete, Fail, Retry Later or Dead-Letter. */
export function outcomeOperation<F extends Form, O extends Form>(
  operation: Omit<TaskOperation<F, O, NodeOutcome>, 'holds' | 'report' | 'preview'> & {
    /** Returns outcome-specific fields to add to the operation's result. */
    details?(outcome: NodeOutcome): IDataObject;
  },
): Operation {
  const { details = () => ({}) } = operation;
  return taskOperation<F, O, NodeOutcome>({
    ...operation,
    holds:
      'whether the outcome was recorded, what was recorded before it, and whether it was a test',
    async report(withRedis, task, outcome, stop, warn) {
      const { recorded, before, result_omitted } = await reportOutcomeWithRetry(
        withRedis,
        task,
        outcome,
        stop,
      );
      if (result_omitted?.reason === 'files_missing') warn(result_omitted.message);
      else if (result_omitted)
        warn(`The task is done, but its result was not stored. ${result_omitted.message}`);
      return {
        recorded,
        already: !recorded,
        ...(before !== undefined && { before }),
        ...(result_omitted && { result_omitted }),
        test: false,
        ...details(outcome),
      };
    },
    preview: (outcome) => ({ recorded: false, already: false, ...details(outcome) }),
  });
}
