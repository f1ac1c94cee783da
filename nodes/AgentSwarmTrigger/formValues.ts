import type { IExecuteFunctions, INode, ITriggerFunctions } from 'n8n-workflow';

import { ownValueAt, ValidationError } from '../../src/internal';
import { TRIGGER_COLLECTIONS } from '../legacy/trigger';
import { behaviourOf } from '../shared/versions';
import { queueForm } from './description';
import { consumerOptions } from './options';
import { readParameter } from './pathFields';

/*
 * Different node versions store the same fields in different collections. These functions flatten the values into one
 * object, keyed by field name.
 */

export type Values = Readonly<Record<string, unknown>>;

const merged = (parts: readonly unknown[]): Values => Object.assign({}, ...parts) as Values;

/** Reads the fields that configure the consumer. Options that the user has not added are undefined. */
export function readFormValues(context: ITriggerFunctions): Values {
  const read = (path: string): unknown => readParameter(context, path);
  const fields = Object.keys(queueForm).map((name) => ({ [name]: read(name) }));
  const options = behaviourOf(context.getNode()).hasGroupedForm
    ? Object.entries(consumerOptions).map(([name, { type }]) =>
        type === 'fixedCollection'
          ? read(`options.${name}.values`)
          : { [name]: read(`options.${name}`) },
      )
    : [
        { ifRunFails: read('ifRunFails') },
        ...TRIGGER_COLLECTIONS.map(read),
        (read('rateLimit') as Values | undefined)?.chosen,
      ];
  return merged([...fields, ...options]);
}

/** Reads the timeout options from within a running execution. */
export function readTimeouts(context: IExecuteFunctions): Values {
  const paths = behaviourOf(context.getNode()).hasGroupedForm
    ? ['options.timeouts.values']
    : ['leasesAndTimeouts', 'options'];
  return merged(paths.map((path) => context.getNodeParameter(path, 0, {})));
}

/**
 * Reads Retry From.
 *
 * @throws ValidationError if a workflow's JSON has another value than the two choices
 */
export function continuesAtFailedNode(trigger: INode): boolean {
  const chosen = ownValueAt(trigger.parameters, ['options', 'retries', 'values', 'retryFrom']);
  if (chosen === undefined) return behaviourOf(trigger).retriesFromFailedNode;
  if (chosen === 'failed_node' || chosen === 'trigger') return chosen === 'failed_node';
  throw new ValidationError(
    'Retry From',
    'is not one of its choices',
    'Select Failed Node or Trigger.',
  );
}
