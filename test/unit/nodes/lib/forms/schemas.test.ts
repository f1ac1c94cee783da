import { readDataSchema } from '../../../../../nodes/lib/forms/schemas';
import { checkData, dataSchema } from '../../../../../src/base/jsonSchema/dataSchema';

function node(typeVersion: number, hasOutputPane = true) {
  const told: string[] = [];
  const context = {
    getNode: () => ({ name: 'Trigger', typeVersion }),
    logger: { warn: (text: string) => told.push(`log: ${text}`) },
    ...(hasOutputPane && {
      addExecutionHints: ({ message }: { message: string }) => told.push(`hint: ${message}`),
    }),
  };
  return { told, read: (schema: unknown) => readDataSchema(context as never, schema, false) };
}

const EXAMPLE = { city: 'Berlin' };

test.each([3, 4])(
  'node version %d rejects a Data Schema that is sample data rather than a JSON Schema',
  (version) => {
    expect(() => node(version).read(EXAMPLE)).toThrow(/^Data Schema checks nothing/);
  },
);

test.each([1, 2, 2.1])(
  'node version %d accepts sample data as a Data Schema, but shows one warning',
  (version) => {
    const { read, told } = node(version);
    expect([read(EXAMPLE), read(EXAMPLE)]).toEqual(
      Array(2).fill({ schema: EXAMPLE, clean: false }),
    );
    expect(told).toEqual([expect.stringMatching(/^hint: Data Schema checks nothing/)]);
  },
);

test('a published trigger writes Data Schema warnings to the log, because it cannot show them in the editor', () => {
  const { read, told } = node(2.1, false);
  read(EXAMPLE);
  expect(told).toEqual([expect.stringMatching(/^log: .*"Trigger": Data Schema checks nothing/)]);
});

test.each([undefined, {}])(
  'an empty Data Schema (%j) turns validation off, even in node version 3',
  (schema) => {
    expect(node(3).read(schema)).toBeUndefined();
  },
);

test.each([
  [2.1, undefined, 'valid'],
  [2.1, true, 'invalid'],
  [3, undefined, 'invalid'],
  [3, false, 'valid'],
])(
  'in node version %d, when the schema\'s "x-assert-formats" flag is %s, a malformed IPv4 address counts as %s',
  (version, flag, kind) => {
    const schema = { format: 'ipv4', ...(flag !== undefined && { 'x-assert-formats': flag }) };
    expect(checkData('no address', dataSchema.parse(node(version).read(schema))).kind).toBe(kind);
  },
);
