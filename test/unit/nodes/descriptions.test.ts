import { type INode, isExpression, Workflow } from 'n8n-workflow';

import { flattenFields } from '../../../nodes/lib/forms/fields';
import { descriptionOf, NODE_TYPES } from '../../support/nodes/nodeTypes';
import { enableExpressions } from '../../support/nodes/expressions';

beforeAll(enableExpressions);

test.each(NODE_TYPES)(
  '$description.displayName can test its credentials',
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

test.each(NODE_TYPES)(
  'the JSON fields of $description.displayName have valid JSON defaults',
  ({ description }) => {
    const fields = flattenFields(description.properties).filter(({ type }) => type === 'json');
    const invalid = fields.filter(({ default: text }) => !isJson(text));
    expect(invalid.map(({ displayName }) => displayName)).toEqual([]);
  },
);

/**
 * A node can show a credential only for certain values of a field. If every value of the field has such a credential,
 * n8n's editor assumes that the field selects the authentication method, and hides it. See `findAlternativeAuthField`
 * in n8n-editor-ui, n8n 2.0 to 2.41.
 */
test.each(NODE_TYPES)(
  "n8n's editor does not mistake any field of $description.displayName for an authentication selector",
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

test.each([
  ['openai', 'openai'],
  ['', 'Automatic'],
])('the subtitle of a chat model with the rate limit "%s" is "%s"', (value, subtitle) => {
  const parameters = { rateLimit: { __rl: true, mode: 'name', value } };
  const node: INode = {
    id: '1',
    name: 'Model',
    type: 'rateLimitedChatModel',
    typeVersion: 3,
    position: [0, 0],
    parameters,
  };
  const description = descriptionOf(node.type);
  const nodeTypes = { getByNameAndVersion: () => ({ description }) } as never;
  const { expression } = new Workflow({ nodes: [node], connections: {}, active: false, nodeTypes });
  expect(expression.getSimpleParameterValue(node, description.subtitle, 'internal', {})).toBe(
    subtitle,
  );
});
