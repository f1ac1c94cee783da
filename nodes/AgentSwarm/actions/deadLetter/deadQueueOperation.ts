import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type DeadLetterTarget,
  deadQueueOf,
  type Operator,
  ValidationError,
} from '../../../../src/internal';
import { brokerOf } from '../../../shared/credentials';
import type { FieldLabels } from '../../../shared/errors';
import { field, type Form, type FormValues } from '../../../shared/fields';
import { FROM_LIST, queueField } from '../../../shared/queueFields';
import { redisIfChosen } from '../../credentials';
import { oneByOne, type Operation, type OperationTexts, Run } from '../../operation';
import { type Reach, reachOption } from '../../reach';

/** Maps the engine's setting names to form labels, for validation errors. */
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
    'Only needed if the trigger uses a custom dead-letter queue. Defaults to the queue name followed by ".dead". If several queues share it, the operation covers the dead letters of all of them.',
    { placeholder: 'e.g. documents.dead' },
  ),
  reach: reachOption,
};

/** The form values that all dead-letter operations share. */
interface CommonValues {
  readonly queue?: string;
  readonly options: { readonly deadQueue?: string };
}

/** The dead-letter queue that an input item refers to, with helpers for operating on it. */
interface Target extends DeadLetterTarget {
  readonly operator: Operator;
  /**
   * Returns whether the calling AI agent may see the task with a given key. This field is undefined if access is
   * unrestricted.
   */
  readonly ofTask: Awaited<ReturnType<Reach['taskLimits']>>;
  /**
   * Returns whether an earlier input item made an identical request. Callers skip such a request, because running it
   * again would act on dead letters that arrived in the meantime.
   */
  isRepeat(options: object): boolean;
}

/** Defines an operation on a queue's dead letters. Input items are processed sequentially. */
export function deadQueueOperation<F extends Form, O extends Form>(
  operation: OperationTexts & {
    readonly fields: F;
    /** Options in addition to `commonOptions`. */
    readonly options?: O;
    /** Processes one input item and returns its output items. */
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
    const { values, reach, operator } = new Run(context, fields);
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
      const source = { broker, queue, withRedis };
      const target = { source, logAs: { queue: of ?? queue }, operator, ofTask, isRepeat };
      return await operation.forItem(item, target, context);
    };
  };
  return {
    ...operation,
    fields,
    execute: (context) => oneByOne(context, () => prepare(context), labels),
  };
}
