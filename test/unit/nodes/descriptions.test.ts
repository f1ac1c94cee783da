import { isExpression } from 'n8n-workflow';

import { flattenFields } from '../../../nodes/shared/fields';
import { NODE_TYPES } from '../../support/nodeTypes';

const NODES = NODE_TYPES.flatMap(({ nodeVersions }) => [...new Set(Object.values(nodeVersions))]);

test.each(NODES)(
  '$description.displayName $description.version can test its credentials',
  ({ description, methods }) => {
    const named = (description.credentials ?? []).map(({ testedBy }) => testedBy);
    expect(named.length).toBeGreaterThan(0);
    expect(Object.keys(methods?.credentialTest ?? {})).toEqual(expect.arrayContaining(named));
  },
);

function isJson(text: unknown): boolean {
  try {
    return typeof text === 'string' && (isExpression(text) || JSON.parse(text) !== undefined);
  } catch {
    return false;
  }
}

test.each(NODES)(
  'the JSON fields of $description.displayName $description.version begin with valid JSON',
  ({ description }) => {
    const fields = flattenFields(description.properties).filter(({ type }) => type === 'json');
    const invalid = fields.filter(({ default: text }) => !isJson(text));
    expect(invalid.map(({ displayName }) => displayName)).toEqual([]);
  },
);

/**
 * The editor hides the first field that the conditions of credentials name with all its values, because it takes it for
 * the choice of a login (findAlternativeAuthField in n8n-editor-ui, n8n 2.0 to 2.41).
 */
test.each(NODES)(
  'the editor hides no field of $description.displayName $description.version',
  ({ description }) => {
    const { credentials = [], properties } = description;
    const named: Record<string, unknown[]> = {};
    for (const { displayOptions } of credentials) {
      for (const [field, values = []] of Object.entries(displayOptions?.show ?? {})) {
        (named[field] ??= []).push(...values);
      }
    }
    const hidden = properties.find(({ name, options }) =>
      options?.every((option) => 'value' in option && named[name]?.includes(option.value)),
    );
    expect(hidden?.name).toBeUndefined();
  },
);
