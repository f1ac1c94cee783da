import type { IExecuteFunctions, INodeProperties, ITriggerFunctions } from 'n8n-workflow';

import { field, propertiesOf } from '../lib/forms/fields';
import { behaviourOf } from '../lib/forms/versions';
import { TRIGGER_COLLECTIONS } from '../lib/legacyForms/trigger';
import { queueForm } from './description';
import { commonOptions, consumerOptions, sections } from './options';
import { readParameter } from './pathFields';

/*
 * Different node versions store the same fields in different collections. These functions flatten the values into one
 * object, keyed by field name.
 */

export type Values = Readonly<Record<string, unknown>>;

const WITH_SECTIONS = { ...sections, options: field.options(commonOptions) };
const WITHOUT_SECTIONS = { options: field.options(consumerOptions) };

const merged = (parts: readonly unknown[]): Values => Object.assign({}, ...parts) as Values;

/** Reads the fields that configure the consumer. Options that the user has not added are undefined. */
export function readFormValues(context: ITriggerFunctions): Values {
  const read = (path: string): unknown => readParameter(context, path);
  const readAll = (fields: readonly INodeProperties[], path = ''): unknown[] =>
    fields.flatMap(({ name, type, options }) => {
      if (type === 'collection') return readAll(options as INodeProperties[], `${path}${name}.`);
      return type === 'fixedCollection'
        ? read(`${path}${name}.values`)
        : { [name]: read(path + name) };
    });
  const { hasGroupedForm, hasSections } = behaviourOf(context.getNode());
  const options = hasGroupedForm
    ? readAll(propertiesOf(hasSections ? WITH_SECTIONS : WITHOUT_SECTIONS))
    : [
        { ifRunFails: read('ifRunFails') },
        ...TRIGGER_COLLECTIONS.map(read),
        (read('rateLimit') as Values | undefined)?.chosen,
      ];
  return merged([...readAll(propertiesOf(queueForm)), ...options]);
}

/** Reads the timeout options from within a running execution. */
export function readTimeouts(context: IExecuteFunctions): Values {
  const paths = behaviourOf(context.getNode()).hasGroupedForm
    ? ['options.timeouts.values']
    : ['leasesAndTimeouts', 'options'];
  return merged(paths.map((path) => context.getNodeParameter(path, 0, {})));
}
