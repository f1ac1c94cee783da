import fc from 'fast-check';
import {
  Expression,
  type IDataObject,
  type INode,
  type INodeExecutionData,
  type INodeParameters,
} from 'n8n-workflow';

import {
  type ParameterContext,
  Parameters,
  readFlagField,
  shortCut,
} from '../../../../nodes/shared/parameters';

/** The context of a node. Notes which parameters n8n evaluates; `evaluate` replaces its expression engine. */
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

test('a switch is on for true in each spelling that an expression may return', () => {
  const flag = returning(true, 'true', 'TRUE', ' True ', false, 'FALSE', null).flag(
    'field',
    'Dry Run',
  );
  expect([0, 1, 2, 3, 4, 5, 6].map(flag)).toEqual([true, true, true, true, false, false, false]);
});

test('n8n evaluates a parameter without an expression once, and others for each item', () => {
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
  ['a property of a text', '={{ $json.name.length }}', { name: 'abc' }],
  ['an object in a text', '=pg:{{ $json.ref }}', { ref: {} }],
])('n8n evaluates %s', (_what, raw, json) => {
  const { parameters } = formOf({ ref: raw }, [json], () => 'by n8n');
  expect(parameters.text('ref', 'Ref')(0)).toBe('by n8n');
});

test('n8n evaluates all expressions of a tool, whose $json is not what the model sent', () => {
  const { parameters } = formOf({ ref: '={{ $json.ref }}' }, [{ ref: 'a' }], () => 'by n8n', true);
  expect(parameters.text('ref', 'Ref')(0)).toBe('by n8n');
});

test('a text is undefined when nothing was entered; numbers become text, and objects are refused', () => {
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

test('JSON may be text or the result of an expression, and keeps long numbers except in a schema', () => {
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

test('an expression in a field of mode Fixed is an error from version 2.1 on, not the text of every item', () => {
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

test('a number may be text, and any other value is refused with its field', () => {
  const read = returning(5, ' 7 ', ' ', 'many', [3]).number('field', 'Priority');
  expect([0, 1, 2].map(read)).toEqual([5, 7, undefined]);
  expect(() => read(3)).toThrow('Priority is not a number: "many"');
  expect(() => read(4)).toThrow('Priority is not a number: a list');
});

test('an unknown word in a switch is an error in version 3, and off with a warning before', () => {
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

test('the name in a locator is trimmed, as the trigger trims it', () => {
  const { parameters } = formOf({ queue: { __rl: true, mode: 'name', value: ' work\n' } }, [{}]);
  expect(parameters.locator('queue', 'Queue')(0)).toBe('work');
});

test('a time may be text, a date or a DateTime of n8n', () => {
  const iso = '2030-01-31T12:00:00.000+02:00';
  const read = returning('2030-01-31', new Date(0), { toISO: () => iso }).text('field', 'Deadline');
  expect([0, 1, 2].map(read)).toEqual(['2030-01-31', '1970-01-01T00:00:00.000Z', iso]);
});

describe('a simple expression that the pack evaluates itself', () => {
  const byN8n = (raw: string, json: IDataObject): unknown =>
    Expression.resolveWithoutWorkflow(raw.slice(1), { $json: json });

  test('has the same value as in n8n', () => {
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
    fc.assert(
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
  ])('is not %s', (raw) => {
    expect(shortCut(raw)).toBeUndefined();
  });
});
