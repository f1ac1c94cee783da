import type { INodeProperties, INodePropertyOptions } from 'n8n-workflow';

import {
  flattenFields,
  propertiesOf,
  type Property,
  type Shown,
  splitByVersion,
} from '../forms/fields';
import { retiredFields } from '../forms/retiredFields';

/*
 * The forms of node versions 1, 2 and 2.1 are frozen: this folder hard-codes each field's name, default and display
 * condition. Changing these would alter saved workflows, because n8n saves neither default values nor the values of
 * hidden fields.
 *
 * Labels, descriptions and input ranges are not frozen. They are copied from the field of the same name in the current
 * version. All versions share one implementation, so their labels must match the labels in its error messages.
 */

type Default = INodeProperties['default'];

export interface FrozenField {
  /** The field type. Needed only if it cannot be inferred from `default`, `choices` or `fields`. */
  readonly type?: INodeProperties['type'];
  readonly default?: Default;
  readonly choices?: readonly string[];
  readonly required?: true;
  readonly show?: Shown;
  /** The fields of a collection. */
  readonly fields?: FrozenForm;
  /** For a fixed collection: the name under which n8n stores its fields. */
  readonly group?: string;
  /** The label of a collection that has no counterpart in the current form. */
  readonly label?: string;
  /** Text shown below the field. Use it if the description, copied from the current form, is wrong for versions 1 to 2.1. */
  readonly hint?: string;
  readonly toolDefault?: string | number;
  readonly newDefault?: Property['newDefault'];
  /**
   * How node version 2.1 changed this field: moved it to the Settings tab (`inSettings`), hid it unless set (`ifSet`),
   * added it, or changed its default.
   */
  readonly from21?: 'settings' | 'if set' | 'new' | { readonly default: Default };
}

/** A primitive value is shorthand for `{ default: value }`. */
type Entry = FrozenField | string | number | boolean;

export type FrozenForm = Readonly<Record<string, Entry>>;

export type FrozenOperations = Readonly<Record<string, FrozenForm>>;

export type FrozenProperty = Property & Pick<FrozenField, 'from21'>;

const expand = (entry: Entry): FrozenField =>
  typeof entry === 'object' ? entry : { default: entry };

/** Marks a field that node version 2.1 shows on the Settings tab. */
export const inSettings = (entry: Entry): FrozenField => ({ ...expand(entry), from21: 'settings' });

/**
 * Marks a field that node version 2.1 moved elsewhere. It is shown in its old location only if a workflow already has a
 * value there.
 */
export const ifSet = (entry: Entry): FrozenField => ({ ...expand(entry), from21: 'if set' });

/**
 * Builds the n8n properties of a frozen form, copying labels and descriptions from the current version's fields.
 *
 * @param current the current fields. If several have the same name and type, the first is used.
 * @throws Error if a field or a choice is missing from `current`
 */
export function withWording(
  form: FrozenForm,
  current: readonly INodeProperties[],
): FrozenProperty[] {
  const all = flattenFields([...current, ...propertiesOf(retiredFields)]);
  return Object.entries(form).flatMap(([name, entry]) => {
    const frozen = expand(entry);
    const { choices, fields, group, label, show, ...fixed } = frozen;
    const type = typeOf(frozen);
    const source = label
      ? undefined
      : all.find((field) => field.name === name && field.type === type);
    const ownWording = fields && {
      displayName: label ?? 'Options',
      placeholder: group ? `Add ${label ?? ''}` : 'Add option',
    };
    const wording = source ? wordingOf(source) : ownWording;
    if (!wording) throw new Error(`The frozen field "${name}" needs an entry in retiredFields.ts`);
    const values = fields && withWording(fields, [...(source ? [source] : []), ...current]);
    const field: FrozenProperty = {
      ...wording,
      name,
      type,
      default: {},
      ...fixed,
      ...(show && { displayOptions: { show } }),
      ...(choices && { options: choices.map((value) => choiceOf(source, value)) }),
      ...(values && {
        options: group ? [{ displayName: wording.displayName, name: group, values }] : values,
      }),
    };
    return splitByVersion(field);
  });
}

function typeOf(field: FrozenField): INodeProperties['type'] {
  if (field.fields) return field.group ? 'fixedCollection' : 'collection';
  if (field.choices) return Array.isArray(field.default) ? 'multiOptions' : 'options';
  return field.type ?? (typeof field.default as 'string' | 'number' | 'boolean');
}

/** Picks the presentation properties of a field. Omits `hint`, which describes only the current version's behaviour. */
function wordingOf(field: INodeProperties): Partial<INodeProperties> & { displayName: string } {
  const { displayName, description, placeholder, typeOptions, modes } = field;
  return { displayName, description, placeholder, typeOptions, modes };
}

function choiceOf(field: INodeProperties | undefined, value: string): INodePropertyOptions {
  const choices = (field?.options ?? []) as INodePropertyOptions[];
  const found = choices.find((choice) => choice.value === value);
  if (!found)
    throw new Error(`The frozen choice "${value}" is missing from "${field?.name ?? ''}"`);
  return found;
}
