import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import type { WithRedis } from '../../src';
import { DeliveryFinder } from '../executions/deliveryFinder';
import { isTool } from '../internals/execution';
import { type FieldLabels, withLabel } from '../shared/errors';
import {
  type Field,
  field,
  type Form,
  type FormValues,
  readFields,
  type Shown,
} from '../shared/fields';
import { Parameters, type Read } from '../shared/parameters';
import { requireRedis } from './credentials';
import { failedItem, forEachItem, type Output, toOutput } from './itemResults';
import { Reach } from './reach';

/** How n8n shows an operation. */
export interface OperationTexts {
  readonly name: string;
  /** Its name in the node panel, among the actions of all nodes. */
  readonly action: string;
  readonly description: string;
  /** What an AI agent reads about the tool. It is a parameter default in every node version, so it must not change. */
  readonly toolDescription: string;
}

/** One operation: its texts, its form, and what it does with all items of an execution. */
export interface Operation extends OperationTexts {
  readonly fields: Form;
  /** Shown instead of the fields of the same name, under other conditions. */
  readonly variants?: Form;
  execute(context: IExecuteFunctions): Promise<INodeExecutionData[]>;
}

/** One execution of an operation, for all of its items. */
export class Run<F extends Form = Form> {
  readonly parameters: Parameters;
  /** Reads the form for one item. */
  readonly values: Read<FormValues<F>>;
  readonly finder: DeliveryFinder;
  readonly reach: Reach;

  constructor(
    readonly context: IExecuteFunctions,
    fields: F,
  ) {
    this.parameters = new Parameters(context);
    this.values = readFields(this.parameters, fields);
    this.finder = new DeliveryFinder(context);
    this.reach = new Reach(context);
  }
}

/** Works on one item. */
export type ForItem<T> = (index: number) => Promise<T>;

/** Called once for all items of an execution. */
type Prepare<F extends Form, T> = (
  run: Run<F>,
  withRedis: WithRedis,
) => ForItem<T> | Promise<ForItem<T>>;

/** An operation with Redis that works on all items side by side; each becomes one item. */
export function itemOperation<F extends Form>(
  operation: OperationTexts & {
    readonly fields: F;
    /** What became of items without an error, such as "stored". */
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
        const forItem = await operation.prepare(new Run(context, fields), withRedis);
        return await forEachItem(context, forItem);
      }),
  };
}

/** The fields of a form together with those of its collection Options. */
export type WithOptions<F extends Form, O extends Form> = F & {
  readonly options: Field<FormValues<O>>;
};

/**
 * An operation that lets each item pass unchanged, so that it can stand in the middle of a workflow. An agent that calls
 * it as a tool gets the result alone.
 */
export function passThroughOperation<F extends Form, O extends Form>(
  operation: OperationTexts & {
    readonly fields: F;
    /** Options beside Include Result. */
    readonly options: O;
    /** Name of the result, which also says what became of the items, such as "completed". */
    readonly result: string;
    /** What the result holds, for the form. */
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
      // Not among the values of the operation: it is read when the work is done, so that an expression that finds
      // nothing keeps no outcome from being recorded.
      const isIncluded = parameters.flag('options.includeResult', includeResult.displayName);
      const own = new Run(context, { ...fields, options: field.options(options) });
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
 * Works on one item after the other; each may become several. Two that read a dead-letter queue at the same time would
 * each see a part of it.
 *
 * @param prepare is called once for all items of an execution
 * @param labels settings of the engine whose errors name the field of the form instead
 */
export async function oneByOne(
  context: IExecuteFunctions,
  prepare: () => Promise<ForItem<object[]>>,
  labels: FieldLabels = {},
): Promise<INodeExecutionData[]> {
  const results: INodeExecutionData[] = [];
  let forItem: ForItem<object[]> | undefined;
  for (const item of context.getInputData().keys()) {
    try {
      forItem ??= await prepare();
      const found = await forItem(item);
      for (const json of found) results.push({ json: json as IDataObject, pairedItem: { item } });
    } catch (error) {
      results.push(failedItem(context, withLabel(labels, error), [item]));
    }
  }
  return results;
}

/** Return All and Limit, as in n8n's own nodes. */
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
