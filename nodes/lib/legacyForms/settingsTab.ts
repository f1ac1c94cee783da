import type { INodeProperties, INodePropertyCollection, INodePropertyOptions } from 'n8n-workflow';

import { shownIf } from '../forms/fields';
import { before, since } from '../forms/versions';
import type { FrozenProperty } from './frozenForm';

const BEFORE = before('hidesRareFields');
const SINCE = since('hidesRareFields');

/**
 * Applies the form layout of node version 2.1, as described by each field's `from21`. That version moves rarely used
 * fields from the Parameters tab to the Settings tab. The fields keep their names.
 *
 * A collection can be split: users add its common options on Parameters, and its rare options on Settings. Once an
 * option has a value, both tabs show it, because n8n drops the values of hidden options.
 */
export function inTabs(properties: readonly FrozenProperty[]): INodeProperties[] {
  return properties.flatMap((property): INodeProperties[] => {
    const { from21: change } = property;
    const field = plain(property);
    if (change === 'new') return [shownIf(SINCE, field)];
    const newest = typeof change === 'object' ? { ...field, ...change } : field;
    const options = property.type === 'collection' ? (property.options as FrozenProperty[]) : [];
    const onTab = (
      isOffered: (option: FrozenProperty) => boolean,
      tab: { isNodeSetting?: true },
    ) => {
      const inner = options.flatMap((one) => (isOffered(one) ? [plain(one)] : shownIfSet(one)));
      return shownIf(SINCE, { ...newest, ...(inner.length > 0 && { options: inner }), ...tab });
    };
    const isCommon = ({ from21 }: FrozenProperty) => from21 === undefined;
    const isRare = ({ from21 }: FrozenProperty) => from21 === 'settings';
    if (change === 'settings' || (options.length > 0 && options.every(isRare))) {
      const isOffered = (one: FrozenProperty) => isCommon(one) || isRare(one);
      return [shownIf(BEFORE, field), onTab(isOffered, { isNodeSetting: true })];
    }
    if (options.every(isCommon)) {
      return newest === field ? [field] : [shownIf(BEFORE, field), shownIf(SINCE, newest)];
    }
    return [
      shownIf(BEFORE, field),
      onTab(isCommon, {}),
      ...(options.some(isRare) ? [onTab(isRare, { isNodeSetting: true })] : []),
    ];
  });
}

/** Removes the `from21` annotation (how node version 2.1 changed a field) from a field and its nested fields. */
function plain({ from21: _change, ...field }: FrozenProperty): INodeProperties {
  if (!field.options) return field;
  const inner = (option: INodePropertyOptions | INodeProperties | INodePropertyCollection) => {
    if ('type' in option) return plain(option);
    return 'values' in option ? { ...option, values: option.values.map(plain) } : option;
  };
  return { ...field, options: field.options.map(inner) };
}

/**
 * Makes an option visible only if it already has a value, even an empty string.
 *
 * n8n before 2.35 has two restrictions. A display condition cannot refer to a field outside the collection, so this
 * condition tests the option's own value. A collection also needs at least one option without a condition.
 *
 * Returns nothing for multi-selects and collections, because a condition cannot test their values. Put such options on
 * the Settings tab. It is the last tab, and n8n keeps only the values that the last tab shows.
 */
function shownIfSet(option: FrozenProperty): INodeProperties[] {
  if (['collection', 'fixedCollection', 'multiOptions'].includes(option.type)) return [];
  // Negative numbers need a second condition, because `gte: ''` does not match them. Without that condition, n8n would
  // silently drop a negative value, and the node could not report it as invalid.
  const isSet = [{ _cnd: { gte: '' } }, ...(option.type === 'number' ? [{ _cnd: { lt: 0 } }] : [])];
  return [shownIf({ [option.name]: isSet }, plain(option))];
}
