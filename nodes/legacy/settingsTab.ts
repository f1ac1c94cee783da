import type { INodeProperties, INodePropertyCollection, INodePropertyOptions } from 'n8n-workflow';

import { shownIf } from '../shared/fields';
import type { FrozenProperty } from './frozenForm';

const BEFORE = { '@version': [{ _cnd: { lt: 2.1 } }] };
const SINCE = { '@version': [{ _cnd: { gte: 2.1 } }] };

/**
 * Applies `from21`. Version 2.1 shows rarely used fields on the Settings tab, under their earlier names. A collection with
 * both common and rare options is on both tabs. Each tab offers its own options and shows all that are set, because n8n
 * removes the values of options that a form does not show.
 */
export function inTabs(properties: readonly FrozenProperty[]): INodeProperties[] {
  return properties.flatMap((property): INodeProperties[] => {
    const { from21: change } = property;
    const field = plain(property);
    if (change === 'new') return [shownIf(SINCE, field)];
    const newest = typeof change === 'object' ? { ...field, ...change } : field;
    const options = property.type === 'collection' ? (property.options as FrozenProperty[]) : [];
    const since = (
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
      return [shownIf(BEFORE, field), since(isOffered, { isNodeSetting: true })];
    }
    if (options.every(isCommon)) {
      return newest === field ? [field] : [shownIf(BEFORE, field), shownIf(SINCE, newest)];
    }
    return [
      shownIf(BEFORE, field),
      since(isCommon, {}),
      ...(options.some(isRare) ? [since(isRare, { isNodeSetting: true })] : []),
    ];
  });
}

/** Removes `from21` from a field and its nested fields. */
function plain({ from21: _change, ...field }: FrozenProperty): INodeProperties {
  if (!field.options) return field;
  const inner = (option: INodePropertyOptions | INodeProperties | INodePropertyCollection) => {
    if ('type' in option) return plain(option);
    return 'values' in option ? { ...option, values: option.values.map(plain) } : option;
  };
  return { ...field, options: field.options.map(inner) };
}

/**
 * An option that is shown only where it has a value, an empty text included. Before 2.35 n8n refuses conditions on names
 * that the collection does not have, and collections in which each option has one. Lists and collections are left out,
 * because n8n does not know their values when it looks at conditions. So they must be rare: n8n takes the values that it
 * finds in the last tab.
 */
function shownIfSet(option: FrozenProperty): INodeProperties[] {
  if (['collection', 'fixedCollection', 'multiOptions'].includes(option.type)) return [];
  // A negative number is less than '', and must not be removed before the node can reject it.
  const isSet = [{ _cnd: { gte: '' } }, ...(option.type === 'number' ? [{ _cnd: { lt: 0 } }] : [])];
  return [shownIf({ [option.name]: isSet }, plain(option))];
}
