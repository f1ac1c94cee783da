import { type INodeParameters, NodeHelpers } from 'n8n-workflow';

import { field, type Form, propertiesOf } from '../../../../../nodes/lib/forms/fields';
import { before, LEGACY_VERSIONS, since } from '../../../../../nodes/lib/forms/versions';
import { withLegacy } from '../../../../../nodes/lib/legacyForms/descriptions';
import { descriptionOf } from '../../../../support/nodes/nodeTypes';

/** Merges `form` with an empty legacy form. */
const merged = (form: Form) =>
  withLegacy(
    { ...descriptionOf('runInParallel'), properties: propertiesOf(form) },
    { versions: LEGACY_VERSIONS, credentials: [], properties: () => [] },
  );

test('a field of the current form is declared once for versions 3 to 5, unless its own condition excludes them', () => {
  const { properties } = merged({
    plain: field.flag('Plain', ''),
    added: field.flag('Added', '', { show: since('limitsRounds') }),
    removed: field.flag('Removed', '', { show: before('metersRequests') }),
  });
  expect(properties.map(({ name, displayOptions }) => [name, displayOptions?.show])).toEqual([
    ['plain', { '@version': [3, 4, 5] }],
    ['added', { '@version': [3, 4, 5] }],
    ['removed', { '@version': [] }],
  ]);
});

test.each([
  [2.1, 'old'],
  [3, 'new'],
  [4, 'new'],
])(
  'with a new default since version 3, n8n gives version %d the %s default',
  (typeVersion, value) => {
    const mode = field.text('Mode', '', {
      default: 'old',
      newDefault: { since: 'metersRequests', value: 'new' },
    });
    const form = propertiesOf({ mode, group: field.group('Group', { mode }) });
    const saved: INodeParameters = { group: { values: {} } };
    expect(NodeHelpers.getNodeParameters(form, saved, true, false, { typeVersion }, null)).toEqual({
      mode: value,
      group: { values: { mode: value } },
    });
  },
);
