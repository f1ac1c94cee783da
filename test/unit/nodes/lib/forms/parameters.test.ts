import * as fc from 'fast-check';
import {
  Expression,
  type IDataObject,
  type INode,
  type INodeExecutionData,
  type INodeParameters,
} from 'n8n-workflow';

import { field, readFields } from '../../../../../nodes/lib/forms/fields';
import {
  type ParameterContext,
  Parameters,
  readFlagField,
  shortCut,
} from '../../../../../nodes/lib/forms/parameters';
import { enableExpressions } from '../../../../support/nodes/expressions';

beforeAll(enableExpressions);

/**
 * Creates `Parameters` on a mock node context. `evaluate` replaces n8n's expression engine, and `asked` records each
 * parameter that n8n was asked to evaluate.
 */
function formOf(
  parameters: INodeParameters,
  items: IDataObject[],
  evaluate: (raw: unknown, index: number) => unknown = (raw) => raw,
  isTool = false,
  typeVersion = 1,
) {
  const asked: string[] = [];
  const context: ParameterContext = {
    getNode: () => ({ parameters, typeVersion }) as INode,
    getInputData: (): INodeExecutionData[] => items.map((json) => ({ json })),
    isToolExecution: () => isTool,
    getNodeParameter: ((path: string, index: number) => {
      asked.push(`${path}@${index}`);
      const names = path.split('.');
      const raw = names.reduce<unknown>((at, name) => (at as INodeParameters)[name], parameters);
      return evaluate(raw, index);
    }) as ParameterContext['getNodeParameter'],
  };
  return { asked, parameters: new Parameters(context) };
}

/** A form whose only expression returns these values, one for each item. */
const returning = (...values: unknown[]) =>
  formOf(
    { field: '={{ f() }}' },
    values.map(() => ({})),
    (_raw, index) => values[index],
  ).parameters;

test('a boolean parameter accepts the string "true", ignoring letter case and surrounding spaces', () => {
  const flag = returning(true, 'true', 'TRUE', ' True ', false, 'FALSE', null).flag(
    'field',
    'Dry Run',
  );
  expect([0, 1, 2, 3, 4, 5, 6].map(flag)).toEqual([true, true, true, true, false, false, false]);
});

test('a fixed parameter is evaluated once, and an expression once per item', () => {
  const fixed = formOf({ intent: 'x', options: { tenant: 'acme' } }, [{}, {}, {}]);
  const intent = fixed.parameters.text('intent', 'Intent');
  const tenant = fixed.parameters.text('options.tenant', 'Tenant');
  const read = [0, 1, 2].map((index) => [intent(index), tenant(index)]);
  expect(read).toEqual(new Array(3).fill(['x', 'acme']));
  expect(fixed.asked).toEqual(['intent@0', 'options.tenant@0']);

  const computed = formOf(
    { ref: '={{ "pg:" + $json.id }}' },
    [{}, {}],
    (_raw, index) => `r${index}`,
  );
  const ref = computed.parameters.text('ref', 'Ref');
  expect([ref(0), ref(1)]).toEqual(['r0', 'r1']);
  expect(computed.asked).toEqual(['ref@0', 'ref@1']);
});

test.each([
  ['a missing field', '={{ $json.ref }}', {}],
  ['null', '={{ $json.ref }}', { ref: null }],
  ['an inherited property', '={{ $json.toString }}', {}],
  ['the prototype', '={{ $json.__proto__ }}', {}],
  ['a property of a string', '={{ $json.name.length }}', { name: 'abc' }],
  ['an object interpolated into a string', '=pg:{{ $json.ref }}', { ref: {} }],
])('the expression fast path falls back to n8n for %s', (_what, raw, json) => {
  const { parameters } = formOf({ ref: raw }, [json], () => 'by n8n');
  expect(parameters.text('ref', 'Ref')(0)).toBe('by n8n');
});

test('when a node runs as an AI tool, n8n evaluates even its simple expressions, because $json is not the input item', () => {
  const { parameters } = formOf({ ref: '={{ $json.ref }}' }, [{ ref: 'a' }], () => 'by n8n', true);
  expect(parameters.text('ref', 'Ref')(0)).toBe('by n8n');
});

test('a string parameter accepts numbers and booleans, but rejects objects', () => {
  const { parameters } = formOf({ tenant: '' }, [{}]);
  expect(parameters.text('tenant', 'Tenant')(0)).toBeUndefined();
  expect(parameters.text('options.notAdded', 'Not Added')(0)).toBeUndefined();
  const read = returning(null, '', 42, true, undefined, { a: 1 }).text('field', 'Ref');
  expect([0, 1, 2, 3].map(read)).toEqual([undefined, undefined, '42', 'true']);
  for (const index of [4, 5]) {
    expect(() => read(index)).toThrow(
      expect.objectContaining({ name: 'ValidationError', field: 'Ref' }),
    );
  }
});

test('a JSON parameter accepts a JSON string or an object from an expression', () => {
  const long = '{"order": 7091800003790954037, "count": 3}';
  const fenced = '```json\n["a", "```"]\n```\n';
  const form = {
    ...{ data: long, dataSchema: long, fenced, blank: ' ', bad: '{a: 1}', fixed: '{{ $json }}' },
    given: '={{ $json }}',
  };
  const { parameters } = formOf(form, [{ b: 2 }, {}]);
  const read = (name: string) => parameters.json(name, 'Data');
  expect(read('data')(0)).toEqual({ order: '7091800003790954037', count: 3 });
  expect(read('dataSchema')(0)).toEqual(JSON.parse(long));
  expect(read('fenced')(0)).toEqual(['a', '```']);
  expect(read('blank')(0)).toBeUndefined();
  expect(read('given')(0)).toEqual({ b: 2 });
  for (const index of [0, 1]) expect(() => read('bad')(index)).toThrow(/^Data is not JSON/);
  expect(() => read('fixed')(0)).toThrow(
    expect.objectContaining({ hint: expect.stringMatching(/from Fixed to Expression/) }),
  );
});

test('from version 2.1, an expression in a Fixed field is an error instead of being used literally', () => {
  const form = {
    customKey: 'order {{ $json.id }}',
    data: '{"text": "{{ $json.text }}"}',
    queue: { __rl: true, mode: 'name', value: '{{ $json.queue }}' },
    ref: 'docs about {{ name }}',
  };
  const { parameters: old } = formOf(form, [{}]);
  expect(old.text('customKey', 'Custom Key')(0)).toBe(form.customKey);
  const { parameters } = formOf(form, [{}], undefined, false, 2.1);
  const reads = [
    parameters.text('customKey', 'Custom Key'),
    parameters.json('data', 'Data'),
    parameters.locator('queue', 'Queue'),
  ];
  for (const read of reads) {
    expect(() => read(0)).toThrow(/^[A-Z][\w ]+ must be switched from Fixed to Expression/);
  }
  expect(parameters.text('ref', 'Ref')(0)).toBe(form.ref);
});

test('a number parameter accepts numeric strings and rejects non-numeric values', () => {
  const read = returning(5, ' 7 ', ' ', 'many', [3]).number('field', 'Priority');
  expect([0, 1, 2].map(read)).toEqual([5, 7, undefined]);
  expect(() => read(3)).toThrow('Priority is not a number: "many"');
  expect(() => read(4)).toThrow('Priority is not a number: a list');
});

test('an unrecognised boolean value is an error in version 3, and false with a warning in earlier versions', () => {
  const hints: unknown[] = [];
  const contextOf = (typeVersion: number) => ({
    getNode: () => ({ typeVersion }) as INode,
    addExecutionHints: (hint: unknown) => hints.push(hint),
  });
  const message = 'Dry Run is not true or false: "maybe"';
  expect(readFlagField(contextOf(1), 'yes', 'Dry Run')).toBe(true);
  expect(() => readFlagField(contextOf(3), 'maybe', 'Dry Run')).toThrow(message);
  expect(readFlagField(contextOf(2.1), 'maybe', 'Dry Run')).toBe(false);
  expect(hints).toMatchObject([{ message: `${message}. It is treated as off.`, type: 'warning' }]);
});

test('a queue name in a resource locator is trimmed, as it is in the trigger', () => {
  const { parameters } = formOf({ queue: { __rl: true, mode: 'name', value: ' work\n' } }, [{}]);
  expect(parameters.locator('queue', 'Queue')(0)).toBe('work');
});

test('a time parameter accepts a string, a Date or an n8n DateTime', () => {
  const iso = '2030-01-31T12:00:00.000+02:00';
  const read = returning('2030-01-31', new Date(0), { toISO: () => iso }).text('field', 'Deadline');
  expect([0, 1, 2].map(read)).toEqual(['2030-01-31', '1970-01-01T00:00:00.000Z', iso]);
});

describe('the fast path for simple expressions', () => {
  const byN8n = (raw: string, json: IDataObject): unknown =>
    Expression.resolveWithoutWorkflow(raw.slice(1), { $json: json });

  test("returns the same value as n8n's evaluator", async () => {
    const name = fc.constantFrom('id', 'ref', 'a_b', '$x', 'the id', 'constructorLike', 'length');
    const leaf = fc.oneof(
      fc.string(),
      fc.integer(),
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      fc.boolean(),
      fc.constant(null),
      fc.array(fc.integer(), { maxLength: 2 }),
    );
    const json = fc.dictionary(name, fc.oneof(leaf, fc.dictionary(name, leaf)), {
      noNullPrototype: true,
    }) as fc.Arbitrary<IDataObject>;
    const access = (part: string) => (/^[\w$]+$/.test(part) ? `.${part}` : `["${part}"]`);
    const hole = fc
      .array(name, { maxLength: 2 })
      .map((path) => `{{ $json${path.map(access).join('')} }}`);
    const text = fc.stringMatching(/^[\w:/. '"`$-]*$/);
    const template = fc
      .array(fc.tuple(text, hole), { minLength: 1, maxLength: 3 })
      .chain((parts) => text.map((end) => `=${parts.flat().join('')}${end}`));
    const expression = fc.oneof(
      template,
      hole.map((one) => `=${one}`),
    );
    let evaluated = 0;
    await fc.assert(
      fc.property(expression, json, (raw, item) => {
        const value = shortCut(raw)?.(item);
        if (value === undefined) return;
        evaluated += 1;
        expect(value).toEqual(byN8n(raw, item));
      }),
      { numRuns: 500 },
    );
    expect(evaluated).toBeGreaterThan(20);
  });

  test.each([
    'plain text',
    '=plain text',
    '={{ $json.id + 1 }}',
    '={{ $json.id }}{{ $json.id + 1 }}',
    '={{ $json.id.trim() }}',
    '={{ $json.id }',
    '={{ {{ $json.id }} }}',
    '={{ $("A").item.json.id }}',
    '={{ $json.items[0].id }}',
    '=\\{{ $json.id }}',
  ])('does not apply to %s', (raw) => {
    expect(shortCut(raw)).toBeUndefined();
  });
});

test('a field with a definition for each node version evaluates its expression once per item', () => {
  const form = {
    tenant: field.text('Tenant', 'New', {
      oldWording: { before: 'inheritsTenant', description: 'Old' },
    }),
    options: field.options({
      from: field.text('From', 'Both', {
        newDefault: { since: 'retriesFromFailedNode', value: 'new' },
      }),
    }),
  };
  const given = { tenant: '={{ f() }}', options: { from: '={{ f() }}' } };
  const { asked, parameters } = formOf(given, [{}], () => 'value');
  expect(readFields(parameters, form)(0)).toEqual({ tenant: 'value', options: { from: 'value' } });
  expect(asked).toEqual(['tenant@0', 'options.from@0']);
});
