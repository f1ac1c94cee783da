import type { INodeProperties, INodePropertyOptions } from 'n8n-workflow';

import { flattenFields, propertiesOf, type Property, type Shown, shownIf } from '../shared/fields';
import { retiredFields } from '../shared/retiredFields';

/*
 * The forms of node versions 1, 2 and 2.1 are frozen. n8n does not save a value that equals its default, and removes values
 * that a form does not show, so a changed name, default or condition would change saved workflows. All of these are
 * therefore literals in this folder. Only the wording and the input ranges come from the current field of the same name:
 * all versions share one implementation, whose errors name fields by their labels.
 */

type Default = INodeProperties['default'];

export interface FrozenField {
  /** Only where it does not follow from `default`, `choices` or `fields`. */
  readonly type?: INodeProperties['type'];
  readonly default?: Default;
  readonly choices?: readonly string[];
  readonly required?: true;
  readonly show?: Shown;
  /** The fields of a collection. */
  readonly fields?: FrozenForm;
  /** For a fixed collection: the name under which n8n stores its fields. */
  readonly group?: string;
  /** For a collection that the current form does not have. */
  readonly label?: string;
  readonly toolDefault?: string | number;
  /** The default from version 2 on. */
  readonly from2?: Default;
  /** What version 2.1 changed: see `inSettings` and `ifSet`. It may also have added the field, or changed its default. */
  readonly from21?: 'settings' | 'if set' | 'new' | { readonly default: Default };
}

/** A primitive is short for a field that has only this default. */
type Entry = FrozenField | string | number | boolean;

export type FrozenForm = Readonly<Record<string, Entry>>;

export type FrozenOperations = Readonly<Record<string, FrozenForm>>;

export type FrozenProperty = Property & Pick<FrozenField, 'from21'>;

const expand = (entry: Entry): FrozenField =>
  typeof entry === 'object' ? entry : { default: entry };

/** Version 2.1 shows the field on the Settings tab. */
export const inSettings = (entry: Entry): FrozenField => ({ ...expand(entry), from21: 'settings' });

/** Version 2.1 offers the field elsewhere, and shows it here only if a workflow has set it here. */
export const ifSet = (entry: Entry): FrozenField => ({ ...expand(entry), from21: 'if set' });

/**
 * @param current the fields that supply the wording. Of several with the same name and type, the first is used
 * @throws Error when a field or a choice is missing from `current`
 */
export function withWording(
  form: FrozenForm,
  current: readonly INodeProperties[],
): FrozenProperty[] {
  const all = flattenFields([...current, ...propertiesOf(retiredFields)]);
  return Object.entries(form).flatMap(([name, entry]) => {
    const frozen = expand(entry);
    const { choices, fields, group, label, show, from2, ...fixed } = frozen;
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
    if (from2 === undefined) return [field];
    return [
      shownIf({ '@version': [1] }, field),
      shownIf({ '@version': [{ _cnd: { gte: 2 } }] }, { ...field, default: from2 }),
    ];
  });
}

function typeOf(field: FrozenField): INodeProperties['type'] {
  if (field.fields) return field.group ? 'fixedCollection' : 'collection';
  if (field.choices) return Array.isArray(field.default) ? 'multiOptions' : 'options';
  return field.type ?? (typeof field.default as 'string' | 'number' | 'boolean');
}

/** Without `hint`, which describes the behaviour of the current version. */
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
