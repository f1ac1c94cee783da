import type { IExecuteFunctions } from 'n8n-workflow';

import { type DeadLetterQueue, deadQueueOf, ValidationError } from '../../../../src';
import { brokerOf } from '../../../shared/credentials';
import type { FieldLabels } from '../../../shared/errors';
import { field, type Form, type FormValues } from '../../../shared/fields';
import { FROM_LIST, queueField } from '../../../shared/queueFields';
import { audit } from '../../audit';
import { redisIfChosen } from '../../credentials';
import { oneByOne, type Operation, type OperationTexts, Run } from '../../operation';
import { type Reach, reachOption } from '../../reach';

/** Settings of the engine, and the fields of the form. */
const LABELS: FieldLabels = {
  filter: {
    ids: 'Dead Letter IDs',
    reasons: 'Reasons',
    cause: 'Cause',
    intent: 'Intent',
    tenant: 'Tenant',
    key: 'Key',
    error: 'Error Contains',
    olderThanMs: 'Older Than (Minutes)',
    newerThanMs: 'Newer Than (Minutes)',
  },
  to: 'Destination Queue',
  edit: 'Edit',
  perSecond: 'Dead Letters per Second',
};

const commonOptions = {
  deadQueue: field.text(
    'Dead-Letter Queue',
    'Only needed if the trigger uses a custom dead-letter queue. Defaults to the queue name followed by ".dead".',
    { placeholder: 'e.g. documents.dead' },
  ),
  reach: reachOption,
};

/** What the fields hold that all of these operations have. */
interface CommonValues {
  readonly queue?: string;
  readonly options: { readonly deadQueue?: string };
}

/** What the form of an item is about. */
interface Target {
  readonly queue: DeadLetterQueue;
  /** Whether an agent may see a task, by its key. Undefined: it may see all. */
  readonly ofTask: Awaited<ReturnType<Reach['taskLimits']>>;
  /**
   * Whether an earlier item asked for the same. It is done once: dead letters that arrive in the meantime were not
   * selected.
   */
  isRepeat(options: object): boolean;
  /** Adds to the log of the page what the item has changed. That is done, so it does not matter if Redis is away. */
  log(action: 'replay' | 'discard', details: object): Promise<void>;
}

/** An operation on the dead letters of a queue, one item after the other. */
export function deadQueueOperation<F extends Form, O extends Form>(
  operation: OperationTexts & {
    readonly fields: F;
    /** Beside those that all of these operations have. */
    readonly options?: O;
    /** Returns the items that one item becomes. */
    forItem(
      item: FormValues<F> & { readonly options: FormValues<O> },
      target: Target,
      context: IExecuteFunctions,
    ): Promise<object[]>;
  },
): Operation {
  const { options = {} } = operation;
  const isChange = 'maxDeadLetters' in options;
  const fields = {
    queue: queueField('searchQueues', {
      ...FROM_LIST,
      description: 'The queue whose tasks failed',
    }),
    ...operation.fields,
    options: field.options(
      { ...commonOptions, ...options },
      isChange ? { dryRun: false } : undefined,
    ),
  };
  const labels = { ...LABELS, limit: isChange ? 'Max Dead Letters' : 'Limit' };
  const prepare = async (context: IExecuteFunctions) => {
    const { values, reach } = new Run(context, fields);
    const broker = await brokerOf(context);
    const withRedis = await redisIfChosen(context);
    const ofTask = await reach.taskLimits();
    const known = new Set<string>();
    return async (index: number) => {
      const item = values(index) as FormValues<F> & CommonValues & { options: FormValues<O> };
      const { queue: of, options } = item as CommonValues;
      const queue = options.deadQueue ?? (of === undefined ? undefined : deadQueueOf(of));
      if (queue === undefined) {
        throw new ValidationError('Queue', 'is empty', 'Enter the queue whose tasks failed.');
      }
      const isRepeat = (options: object) => {
        const request = JSON.stringify([queue, options]);
        const isKnown = known.has(request);
        known.add(request);
        return isKnown;
      };
      const log: Target['log'] = (action, details) => audit(context, action, of ?? queue, details);
      const target = { queue: { broker, queue, withRedis }, ofTask, isRepeat, log };
      return await operation.forItem(item, target, context);
    };
  };
  return {
    ...operation,
    fields,
    execute: (context) => oneByOne(context, () => prepare(context), labels),
  };
}
