import type { IDisplayOptions, INodeProperties } from 'n8n-workflow';
import type { z } from 'zod/v4';

import { readFlag, readSettings } from '../../../src/internal';
import { type FieldLabels, withLabel } from './errors';
import { type Parameters, type Read, readNumberField, toMs } from './parameters';
import { before, between, type Difference, type NewWording, since } from './versions';

/**
 * A form field definition. `holds` does not exist at run time; it only carries the type of the value that `readFields`
 * returns for the field.
 */
export type Field<T = unknown> = Omit<INodeProperties, 'name'> & {
  readonly holds: T;
  /** Overrides `default` when the node is used as an AI agent's tool. Use `fromAi` to let the LLM fill in the field. */
  readonly toolDefault?: string | number;
  /**
   * Overrides `default` in the node versions that have a difference. `default` itself must not change, because n8n does
   * not save a value that equals it.
   */
  readonly newDefault?: NewDefault | readonly NewDefault[];
  /** Hides a field with a `newDefault` in the node versions before a difference. */
  readonly addedIn?: Difference;
  /**
   * Overrides `description` or `hint` in older node versions. `before` names a change in `versions.ts`, and the versions
   * before that change show this text.
   */
  readonly oldWording?: { readonly before: Difference } & Pick<
    INodeProperties,
    'description' | 'hint'
  >;
  /** Replaces `displayOptions` in the node versions that have a difference. */
  readonly newDisplay?: {
    readonly since: Difference;
    readonly displayOptions: IDisplayOptions;
  };
  /** Set by `movedToOptions`. */
  readonly isMoved?: true;
  /** If set, `readFields` skips this field, because the operation reads it separately. */
  readonly hasOwnReader?: true;
};

interface NewDefault {
  readonly since: Difference;
  readonly value: INodeProperties['default'];
  readonly wording?: NewWording | undefined;
}

/** An n8n node property, plus this package's metadata for building and reading forms. */
export type Property = INodeProperties &
  Pick<
    Field,
    | 'toolDefault'
    | 'newDefault'
    | 'addedIn'
    | 'oldWording'
    | 'newDisplay'
    | 'isMoved'
    | 'hasOwnReader'
  >;

/** Fields by name, in display order. */
export type Form = Readonly<Record<string, Field>>;

/** The values of a form's fields for one item. */
export type FormValues<F extends Form> = { readonly [N in keyof F]: F[N]['holds'] };

/** Converts a form to n8n's array of properties. */
export function propertiesOf(form: Form): Property[] {
  return Object.entries(form).flatMap(([name, field]) => splitByVersion({ ...field, name }));
}

/**
 * Turns a field with a `newDefault`, an `oldWording` or a `newDisplay` into several fields, of which each node version shows one. The
 * oldest field comes first, because the legacy forms copy the wording of the first.
 */
export function splitByVersion({
  newDefault,
  oldWording,
  newDisplay,
  addedIn,
  isMoved,
  ...field
}: Property): Property[] {
  if (isMoved) return withMovedField(field);
  if ([newDefault, oldWording, newDisplay].filter(Boolean).length > 1)
    throw new Error(`Define "${field.name}" once for each version`);
  if (newDisplay) {
    const { displayOptions } = newDisplay;
    return [
      shownIf(before(newDisplay.since), field),
      shownIf(since(newDisplay.since), { ...field, displayOptions }),
    ];
  }
  if (oldWording) {
    const { before: difference, ...wording } = oldWording;
    return [
      shownIf(before(difference), { ...field, ...wording }),
      shownIf(since(difference), field),
    ];
  }
  const changes = [newDefault ?? []].flat();
  if (changes.length === 0) return [field];
  return [undefined, ...changes].map((change, at) => {
    const versions = between(change ? change.since : addedIn, changes[at]?.since);
    return shownIf(versions, {
      ...field,
      ...(change && { ...change.wording, default: change.value }),
    });
  });
}

/** Flattens a tree of fields, listing each field before its nested fields. */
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
  /** The dropdown options, keyed by value. Each is a label, or a label and a description. */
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

/**
 * Returns a builder for one type of field.
 *
 * @param base the default properties, which individual fields can override
 */
const fieldType =
  <T>(base: More) =>
  (displayName: string, description: string, more?: More) =>
    newField<T>(displayName, { description, ...base, ...more });

/** Builders for each type of form field. */
export const field = {
  text: fieldType<string | undefined>({ type: 'string', default: '' }),
  number: fieldType<number | undefined>({ type: 'number', default: 0, min: 0 }),
  flag: fieldType<boolean>({ type: 'boolean', default: false }),
  /** Defaults to `{}`, because n8n's JSON editor flags an empty string as an error. */
  json: fieldType<unknown>({ type: 'json', default: '{}' }),
  /** A dropdown for selecting one of `choices`. */
  choice: fieldType<string | undefined>({ type: 'options', default: '' }),
  /** A dropdown for selecting any number of `choices`. */
  choices: fieldType<unknown>({ type: 'multiOptions', default: [] }),
  /** A static message. n8n displays the field's label as the message text. */
  notice: fieldType<unknown>({ type: 'notice', default: '' }),

  /**
   * A resource locator: the user types a name or picks it from a list. `search` names the node's `listSearch` method
   * that loads the list.
   */
  locator(displayName: string, search: string, { placeholder, ...others }: More) {
    const typeOptions = { searchListMethod: search, searchable: true };
    return newField<string | undefined>(displayName, {
      type: 'resourceLocator',
      required: true,
      default: { mode: 'name', value: '' },
      modes: [
        { displayName: 'From List', name: 'list', type: 'list', typeOptions },
        // Keep this label short: the dropdown beside the input has a fixed width, and cuts off "By Name".
        { displayName: 'Name', name: 'name', type: 'string', placeholder },
      ],
      ...others,
    });
  },

  /** A collection of optional fields, which the user adds individually. */
  collection: <F extends Form>(displayName: string, form: F, more?: More) =>
    newField<FormValues<F>>(displayName, {
      type: 'collection',
      placeholder: 'Add option',
      default: {},
      options: propertiesOf(form),
      ...more,
    }),

  /**
   * An option that adds several related fields at once, like Batching in n8n's HTTP Request node. n8n stores them under
   * `values`.
   */
  group: (displayName: string, form: Form, more?: More) =>
    newField<unknown>(displayName, {
      type: 'fixedCollection',
      typeOptions: { multipleValues: false },
      placeholder: `Add ${displayName}`,
      default: { values: {} },
      options: [{ displayName, name: 'values', values: propertiesOf(form) }],
      ...more,
    }),

  /** A repeatable list whose entries each have the fields of `form`. n8n stores the entries under `name`. */
  list: (displayName: string, name: string, form: Form, more?: More) =>
    newField<unknown>(displayName, {
      type: 'fixedCollection',
      typeOptions: { multipleValues: true },
      default: {},
      options: [{ displayName, name, values: propertiesOf(form) }],
      ...more,
    }),

  /**
   * The standard Options collection, sorted by label as in n8n's built-in nodes.
   *
   * @param first the option values that a newly created node starts with
   */
  options: <F extends Form>(form: F, first?: Readonly<Record<string, string | boolean>>) =>
    field.collection('Options', form, {
      options: propertiesOf(form).sort((a, b) => a.displayName.localeCompare(b.displayName, 'en')),
      default: first ?? {},
    }),
};

/** Conditions under which a field is shown. */
export type Shown = NonNullable<NonNullable<INodeProperties['displayOptions']>['show']>;

/** Returns a copy of `field` with additional display conditions. */
export function shownIf<F extends Omit<INodeProperties, 'name'>>(show: Shown, field: F): F {
  const { displayOptions } = field;
  return {
    ...field,
    displayOptions: { ...displayOptions, show: { ...show, ...displayOptions?.show } },
  };
}

/** The condition that a field has a value. */
export const IS_SET = [{ _cnd: { exists: true } }] as const satisfies Shown[string];

/** Marks a main field that a node with `hasShortForms` offers under Options instead: see `withMovedField`. */
export const movedToOptions = <F extends Field>(field: F): F => ({ ...field, isMoved: true });

/**
 * Shows a moved field only if a workflow's JSON sets it, for example after its version was raised by hand. n8n would
 * silently drop the value of a field that is not shown.
 *
 * n8n reads a value only through a field whose conditions already hold, so an invisible twin must come first. A field
 * that an LLM fills in stays a main field of the tool.
 */
function withMovedField({ toolDefault, ...field }: Property): Property[] {
  const { displayName, name } = field;
  const isShort = { ...since('hasShortForms'), ...(toolDefault && { '@tool': [false] }) };
  const twin = { displayName, name, type: 'hidden', default: '' } as const;
  const ofTool = { ...since('hasShortForms'), '@tool': [true] };
  return [
    shownIf(before('hasShortForms'), { ...field, ...(toolDefault && { toolDefault }) }),
    shownIf(isShort, twin),
    shownIf({ ...isShort, [name]: [...IS_SET] }, field),
    ...(toolDefault ? [shownIf(ofTool, { ...field, default: toolDefault })] : []),
  ];
}

/**
 * Returns a function that reads all fields of a form for an item, converting each according to its type. Fields that
 * are empty, hidden or not added are undefined, or false for Booleans.
 *
 * @param path the parameter path prefix, such as `options.`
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
  // `splitByVersion` defines some fields twice. Read each name once, so that its expression is evaluated once.
  const byName = new Map(fields.map((field) => [field.name, field]));
  const reads = [...byName].map(
    ([name, field]) => [name, readField(parameters, field, path)] as const,
  );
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
 * Reads the named form field and converts it to a settings value. A conversion function receives the parsed value of a
 * number field, but the raw value of a Boolean field. Without a conversion function, both types are parsed.
 *
 * @param convert a conversion function, or a multiplier such as 1000 to convert seconds to ms
 */
export type Take<N extends string = string> = (
  name: N,
  convert?: number | ((value: unknown, label: string) => unknown),
) => unknown;

/**
 * Converts form values to validated engine settings.
 *
 * If validation fails, `settings` is called a second time to find out which field to blame. In that call, its argument
 * `take` returns each field's label instead of the field's value.
 *
 * @param fields the definitions of all fields that `settings` reads. They may be nested in collections.
 * @param values the values by field name, flattened out of their collections
 * @param settings builds the settings object, and calls `take` to read each field
 * @throws ValidationError with the label of the invalid field
 */
export function toSettings<S extends z.ZodType, V extends object>(
  schema: S,
  fields: readonly INodeProperties[],
  values: V,
  settings: (take: Take<keyof V & string>) => object,
): z.output<S> {
  // An option group can have the same name as one of its fields. The field is listed after the group, so it overwrites
  // the group in this map.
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
