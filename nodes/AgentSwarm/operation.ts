import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { Operator, type WithRedis } from '../../src/internal';
import { DeliveryFinder } from '../lib/executions/deliveryFinder';
import { type FieldLabels, withLabel } from '../lib/forms/errors';
import {
  type Field,
  field,
  type Form,
  type FormValues,
  readFields,
  type Shown,
} from '../lib/forms/fields';
import { Parameters, type Read } from '../lib/forms/parameters';
import { isTool } from '../lib/n8nInternals/runningExecution/execution';
import { requireRedis } from './credentials';
import { failedItem, forEachItem, type Output, toOutput } from './itemResults';
import { Reach } from './reach';

/** The labels and descriptions of an operation. */
export interface OperationTexts {
  readonly name: string;
  /** The operation's label in n8n's node panel, which lists the actions of all nodes. */
  readonly action: string;
  readonly description: string;
  /**
   * The tool description that an AI agent sees. Changing this text would alter existing workflows, because every node
   * version uses it as a default value.
   */
  readonly toolDescription: string;
}

/** An operation of the Agent Swarm node: its labels, its form, and the function that processes all input items. */
export interface Operation extends OperationTexts {
  readonly fields: Form;
  /** Alternative definitions for entries of `fields`, with the same names but different display conditions. */
  readonly variants?: Form;
  execute(context: IExecuteFunctions): Promise<INodeExecutionData[]>;
}

/** The state that all input items share during one run of an operation. */
export class OperationContext<F extends Form = Form> {
  readonly parameters: Parameters;
  /** Reads the form for one item. */
  readonly values: Read<FormValues<F>>;
  readonly finder: DeliveryFinder;
  readonly reach: Reach;
  private knownOperator: Operator | undefined;

  constructor(
    readonly context: IExecuteFunctions,
    fields: F,
  ) {
    this.parameters = new Parameters(context);
    this.values = readFields(this.parameters, fields);
    this.finder = new DeliveryFinder(context);
    this.reach = new Reach(context);
  }

  /** The author of this run's actions. It needs no credential, so that Discard also works without Redis. */
  get operator(): Operator {
    const { context } = this;
    return (this.knownOperator ??= new Operator({
      name: `workflow ${context.getWorkflow().name ?? ''}, execution ${context.getExecutionId()}`,
      withRedis: async (use) => (await requireRedis(context))(use),
    }));
  }
}

/** Processes the input item at `index`. */
export type ForItem<T> = (index: number) => Promise<T>;

/** Called once per node run. Returns the function that processes each item. */
type Prepare<F extends Form, T> = (
  run: OperationContext<F>,
  withRedis: WithRedis,
) => ForItem<T> | Promise<ForItem<T>>;

/** Defines an operation that requires Redis, processes items concurrently, and outputs one item per input item. */
export function itemOperation<F extends Form>(
  operation: OperationTexts & {
    readonly fields: F;
    /** The verb for error messages, such as "stored" in "1 of 3 items failed, 2 were stored". */
    readonly done: string;
    readonly prepare: Prepare<F, Output>;
  },
): Operation {
  const { fields, done } = operation;
  return {
    ...operation,
    execute: (context) =>
      toOutput(context, done, async () => {
        const withRedis = await requireRedis(context);
        const forItem = await operation.prepare(new OperationContext(context, fields), withRedis);
        return await forEachItem(context, forItem);
      }),
  };
}

/** The form `F`, extended with an Options collection that has the fields `O`. */
export type WithOptions<F extends Form, O extends Form> = F & {
  readonly options: Field<FormValues<O>>;
};

/**
 * Defines an operation that passes its input items through unchanged, so that it can be placed in the middle of a
 * workflow. When called as a tool, it returns only its result.
 */
export function passThroughOperation<F extends Form, O extends Form>(
  operation: OperationTexts & {
    readonly fields: F;
    /** The operation's own options. The shared option "Include Result" is added automatically. */
    readonly options: O;
    /**
     * The name of the output field for the result, such as "completed". It also appears in error messages: "1 of 3
     * items failed, 2 were completed".
     */
    readonly result: string;
    /** A phrase that says what the operation's result contains, for the help text of the Include Result option. */
    readonly holds: string;
    readonly prepare: Prepare<WithOptions<F, O>, IDataObject>;
  },
): Operation {
  const { fields, options, result, holds } = operation;
  const includeResult = field.flag(
    'Include Result',
    `Whether to add "${result}" to each item: ${holds}`,
  );
  return itemOperation({
    ...operation,
    fields: { ...fields, options: field.options({ ...options, includeResult }) },
    done: result,
    async prepare({ context, parameters }, withRedis) {
      // Read the Include Result option only after the operation has run. An invalid expression in that option then
      // cannot prevent the task's outcome from being recorded.
      const isIncluded = parameters.flag('options.includeResult', includeResult.displayName);
      const own = new OperationContext(context, { ...fields, options: field.options(options) });
      const forItem = await operation.prepare(own, withRedis);
      const items = context.getInputData();
      return async (index) => {
        const found = { [result]: await forItem(index) };
        if (isTool(context)) return { json: found };
        const { json, binary } = items[index] ?? { json: {} };
        const shown = isIncluded(index) ? { ...json, ...found } : json;
        return { json: shown, ...(binary && { binary }) };
      };
    },
  });
}

/**
 * Processes input items one at a time. Each input item may produce several output items.
 *
 * Dead-letter operations use this function, because concurrent readers of a queue would each see only some messages.
 *
 * @param prepare called once per node run; returns the function that processes each item
 * @param labels the form label for each internal setting name, for validation errors
 */
export function oneByOne(
  context: IExecuteFunctions,
  prepare: () => Promise<ForItem<object[]>>,
  labels: FieldLabels = {},
): Promise<INodeExecutionData[]> {
  const asItems = async (): Promise<ForItem<Output[]>> => {
    const forItem = await prepare();
    return async (index) => (await forItem(index)).map((json) => ({ json: json as IDataObject }));
  };
  return itemsOneByOne(context, asItems, labels);
}

/** Like `oneByOne`, for an operation whose items can have files. */
export async function itemsOneByOne(
  context: IExecuteFunctions,
  prepare: () => Promise<ForItem<Output[]>>,
  labels: FieldLabels = {},
): Promise<INodeExecutionData[]> {
  const results: INodeExecutionData[] = [];
  let forItem: ForItem<Output[]> | undefined;
  for (const item of context.getInputData().keys()) {
    try {
      forItem ??= await prepare();
      const found = await forItem(item);
      for (const output of found) results.push({ ...output, pairedItem: { item } });
    } catch (error) {
      results.push(failedItem(context, withLabel(labels, error), [item]));
    }
  }
  return results;
}

/** Returns the standard Return All and Limit fields, as used by n8n's built-in nodes. */
export const limitFields = (show: Shown) => ({
  returnAll: field.flag('Return All', 'Whether to return all results or only up to a given limit', {
    show,
  }),
  limit: field.number('Limit', 'Max number of results to return', {
    min: 1,
    default: 50,
    toolDefault: 20,
    show: { ...show, returnAll: [false] },
  }),
});
