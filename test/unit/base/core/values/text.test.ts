import { readFlag, splitList, textIn } from '../../../../../src/base/core/values/text';

test.each([
  ['acme ', 'acme'],
  ['\ufeff\u200eacme\u200b\r\n', 'acme'],
  ['Acme\u00a0Inc', 'Acme Inc'],
  ['می\u200cخواهم', 'می\u200cخواهم'],
  [42, '42'],
  [' \u200b', undefined],
  [{}, undefined],
])(
  'textIn returns a trimmed string, or undefined if the value has no text (%j gives %j)',
  (value, name) => {
    expect(textIn(value)).toBe(name);
  },
);

test('a list is split at commas and line breaks, without blank parts', () => {
  expect(splitList(' a b,\u200bc\r\nd;e,, ')).toEqual(['a b', 'c', 'd;e']);
});

test('a boolean is parsed from true/false, yes/no, on/off and 1/0, and other values are rejected', () => {
  const read = (value: unknown) => readFlag(value, 'Strict');
  for (const on of [true, 'TRUE', ' Yes', 'on', 1, '1']) expect(read(on)).toBe(true);
  for (const off of [false, 'False', 'no', 'OFF', 0, '0']) expect(read(off)).toBe(false);
  expect(read(' ')).toBeUndefined();
  for (const other of ['maybe', 2, []])
    expect(() => read(other)).toThrow('Strict is not true or false');
});
