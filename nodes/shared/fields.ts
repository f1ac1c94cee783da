import type { INodeProperties } from 'n8n-workflow';
import type { z } from 'zod/v4';

import { readFlag, readSettings } from '../../src';
import { type FieldLabels, withLabel } from './errors';
import { type Parameters, type Read, readNumberField, toMs } from './parameters';

/** A field of a form. `holds` exists only as a type: what `readFields` finds in the field. */
export type Field<T = unknown> = Omit<INodeProperties, 'name'> & {
  readonly holds: T;
  /** Its default in a tool of an AI agent, if it is another there: `fromAi` lets the model fill in the field. */
  readonly toolDefault?: string | number;
  /** `readFields` skips the field, because its operation has a reader of its own for it. */
  readonly hasOwnReader?: true;
};

/** A field as n8n has it, with what the description of its node is made from. */
export type Property = INodeProperties & Pick<Field, 'toolDefault' | 'hasOwnReader'>;

/** Fields by their names, in the order of the form. */
export type Form = Readonly<Record<string, Field>>;

/** What the fields of a form hold for one item. */
export type FormValues<F extends Form> = { readonly [N in keyof F]: F[N]['holds'] };

/** A form as n8n has it. */
export function propertiesOf(form: Form): Property[] {
  return Object.entries(form).map(([name, field]) => ({ ...field, name }));
}

/** Each field, followed by the fields that are nested in it. */
export function flattenFields(fields: readonly INodeProperties[]): INodeProperties[] {
  return fields.flatMap((field) => {
    const nested = (field.options ?? []).flatMap((option) => {
      if ('values' in option) return option.values;
      return 'type' in option ? [option] : [];
    });
    return [field, ...flattenFields(nested)];
  });
}

interface More extends Partial<Omit<Field, 'holds' | 'displayOptions'>> {
  /** The options by their values: the name, and a description where the name does not say it all. */
  readonly choices?: Readonly<
    Record<string, string | readonly [name: string, description: string]>
  >;
  readonly min?: number;
  readonly max?: number;
  /** Conditions under which the field is shown. */
  readonly show?: Shown;
}

function newField<T>(displayName: string, more: More): Field<T> {
  const { choices, min, max, show, ...others } = more;
  const options = Object.entries(choices ?? {}).map(([value, texts]) => {
    const [name, description] = [texts].flat();
    return { name, value, description };
  });
  return {
    displayName,
    ...(choices && { options }),
    ...(min !== undefined && { typeOptions: { minValue: min, maxValue: max } }),
    ...(show && { displayOptions: { show } }),
    ...others,
  } as Field<T>;
}

/** @param base what all fields of one type have, unless a field says otherwise */
const fieldType =
  <T>(base: More) =>
  (displayName: string, description: string, more?: More) =>
    newField<T>(displayName, { description, ...base, ...more });

/** The types of fields, with what most fields of each have. */
export const field = {
  text: fieldType<string | undefined>({ type: 'string', default: '' }),
  number: fieldType<number | undefined>({ type: 'number', default: 0, min: 0 }),
  flag: fieldType<boolean>({ type: 'boolean', default: false }),
  /** Its editor marks an empty text as an error, so it starts with `{}`. */
  json: fieldType<unknown>({ type: 'json', default: '{}' }),
  /** One of its `choices`. */
  choice: fieldType<string | undefined>({ type: 'options', default: '' }),
  /** Any number of its `choices`. */
  choices: fieldType<unknown>({ type: 'multiOptions', default: [] }),
  /** Shows its name as a text. */
  notice: fieldType<unknown>({ type: 'notice', default: '' }),

  /** A name that a person writes, or chooses from the list of `search`, a method of the node. */
  locator(displayName: string, search: string, { placeholder, ...others }: More) {
    const typeOptions = { searchListMethod: search, searchable: true };
    return newField<string | undefined>(displayName, {
      type: 'resourceLocator',
      required: true,
      default: { mode: 'name', value: '' },
      modes: [
        { displayName: 'From List', name: 'list', type: 'list', typeOptions },
        { displayName: 'By Name', name: 'name', type: 'string', placeholder },
      ],
      ...others,
    });
  },

  /** Fields that a person adds one by one. */
  collection: <F extends Form>(displayName: string, form: F, more?: More) =>
    newField<FormValues<F>>(displayName, {
      type: 'collection',
      placeholder: 'Add option',
      default: {},
      options: propertiesOf(form),
      ...more,
    }),

  /** An option that adds all fields of one subject, like Batching in n8n's HTTP Request node. n8n stores them under `values`. */
  group: (displayName: string, form: Form, more?: More) =>
    newField<unknown>(displayName, {
      type: 'fixedCollection',
      typeOptions: { multipleValues: false },
      placeholder: `Add ${displayName}`,
      default: { values: {} },
      options: [{ displayName, name: 'values', values: propertiesOf(form) }],
      ...more,
    }),

  /** Any number of entries with these fields, stored under `name`. */
  list: (displayName: string, name: string, form: Form, more?: More) =>
    newField<unknown>(displayName, {
      type: 'fixedCollection',
      typeOptions: { multipleValues: true },
      default: {},
      options: [{ displayName, name, values: propertiesOf(form) }],
      ...more,
    }),

  /**
   * Sorted by label, as in n8n's own nodes.
   *
   * @param first options that a new node already has, with their values
   */
  options: <F extends Form>(form: F, first?: Readonly<Record<string, string | boolean>>) =>
    field.collection('Options', form, {
      options: propertiesOf(form).sort((a, b) => a.displayName.localeCompare(b.displayName, 'en')),
      default: first ?? {},
    }),
};

/** Conditions under which a field is shown. */
export type Shown = NonNullable<NonNullable<INodeProperties['displayOptions']>['show']>;

/** Adds conditions to those that the field has itself. */
export function shownIf<F extends Omit<INodeProperties, 'name'>>(show: Shown, field: F): F {
  const { displayOptions } = field;
  return {
    ...field,
    displayOptions: { ...displayOptions, show: { ...show, ...displayOptions?.show } },
  };
}

/**
 * Reads all fields of a form together, each by its type. What is empty, not shown or not added is undefined; a flag is
 * false then.
 *
 * @param path where the fields are, such as `options.`
 */
export function readFields<F extends Form>(
  parameters: Parameters,
  form: F,
  path = '',
): Read<FormValues<F>> {
  return readProperties(parameters, propertiesOf(form), path) as Read<FormValues<F>>;
}

function readProperties(
  parameters: Parameters,
  fields: readonly INodeProperties[],
  path: string,
): Read<object> {
  const reads = fields.map((field) => [field.name, readField(parameters, field, path)] as const);
  return (index) => Object.fromEntries(reads.map(([name, read]) => [name, read(index)]));
}

function readField(parameters: Parameters, field: Property, path: string): Read<unknown> {
  if (field.hasOwnReader) return () => undefined;
  const { type, displayName: label, options } = field;
  const at = path + field.name;
  switch (type) {
    case 'number':
      return parameters.number(at, label);
    case 'boolean':
      return parameters.flag(at, label);
    case 'json':
    case 'multiOptions':
      return parameters.json(at, label);
    case 'resourceLocator':
      return parameters.locator(at, label);
    case 'collection':
      return readProperties(parameters, options as INodeProperties[], `${at}.`);
    default:
      return parameters.text(at, label);
  }
}

/**
 * Takes a setting of the engine from the field of this name. A number field is read first, also for `convert`; a switch
 * is read unless `convert` does that.
 *
 * @param convert how many of the engine's units one unit of the field is, such as 1000 for seconds; or a function
 */
export type Take<N extends string = string> = (
  name: N,
  convert?: number | ((value: unknown, label: string) => unknown),
) => unknown;

/**
 * Turns a form into settings of the engine.
 *
 * @param fields must include those that are taken; they may be in collections
 * @param values of the fields by their names, without those of their collections
 * @param settings is called again after an error, to find the field of the setting that is wrong
 * @throws ValidationError naming the field as the form shows it
 */
export function toSettings<S extends z.ZodType, V extends object>(
  schema: S,
  fields: readonly INodeProperties[],
  values: V,
  settings: (take: Take<keyof V & string>) => object,
): z.output<S> {
  // A group may have the name of one of its fields. The field comes later, and wins.
  const byName = new Map(flattenFields(fields).map((field) => [field.name, field]));
  const labelOf = (name: string) => byName.get(name)?.displayName ?? name;
  const take: Take<keyof V & string> = (name, convert) => {
    const { type, displayName: label = name } = byName.get(name) ?? {};
    const value = type === 'number' ? readNumberField(values[name], label) : values[name];
    if (typeof convert === 'function') return convert(value, label);
    if (type === 'boolean') return readFlag(value, label);
    return convert === undefined ? value : toMs(value as number | undefined, convert);
  };
  try {
    return readSettings(schema, settings(take));
  } catch (error) {
    throw withLabel(settings(labelOf) as FieldLabels, error);
  }
}
