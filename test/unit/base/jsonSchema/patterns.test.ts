import * as fc from 'fast-check';

import { compilePattern } from '../../../../src/base/jsonSchema/patterns';

test.each([
  ['^\\p{Letter}+$', 'Köln'],
  ['^\\p{Script=Greek}$', 'α'],
  ['^\\P{gc=Lu}$', 'a'],
  ['^\\ud83d\\ude00$', '😀'],
  ['^[\\b]$', '\b'],
  ['^[^]$', '\n'],
  ['^[.]\\.\\\\s$', '..\\s'],
  // The remaining patterns use syntax that RE2 accepts but JavaScript does not.
  ['(?is)^a.b$', 'A\nB'],
  ['^[[:alpha:].]+$', 'a.b'],
  ['^[a\\s-_]+$', 'a -_'],
])('the JSON Schema pattern %s compiles and matches the string %j', (pattern, text) => {
  expect(compilePattern(pattern).test(text)).toBe(true);
  expect(compilePattern(pattern).test('12')).toBe(false);
});

test.each(['^\\s$', '^\\S$', '^[\\S]$', '^[^\\s]$', '^.$'])(
  'the pattern %s matches the same characters as in JavaScript',
  (pattern) => {
    const [ours, native] = [compilePattern(pattern), new RegExp(pattern, 'u')];
    const codes = [...Array(0x3100).keys(), 0xfefe, 0xfeff, 0xff00, 0x10ffff];
    const characters = codes.map((code) => String.fromCodePoint(code));
    expect(characters.filter((one) => ours.test(one) !== native.test(one))).toEqual([]);
  },
);

test('generated patterns match the same strings as in JavaScript', async () => {
  const atom = fc.constantFrom(
    ...['a', '.', '\\.', '\\s', '\\S', '\\d', '\\w', '\\W', '[\\s.]', '[^\\S\\n]', '[a\\]]'],
    ...['\\p{L}', '\\u00e4', '😀', '(?:a|\\d)', '\\\\', '\\['],
  );
  const piece = fc.tuple(atom, fc.constantFrom('', '', '*', '+', '?', '{1,2}'));
  const pattern = fc
    .tuple(fc.constantFrom('', '^'), fc.array(piece, { maxLength: 3 }), fc.constantFrom('', '$'))
    .map((parts) => parts.flat(2).join(''));
  const unit = fc.constantFrom(...Array.from('aä1. \u00a0\n\r😀\\[]'));
  const texts = fc.array(fc.string({ unit, maxLength: 3 }), { minLength: 10 });
  const property = fc.property(pattern, texts, (source, all) => {
    const [ours, native] = [compilePattern(source), new RegExp(source, 'u')];
    return all.every((text) => ours.test(text) === native.test(text));
  });
  await fc.assert(property, { numRuns: 500 });
});

test.each(['(?=a)', '(?<!a)b', '(a)\\1', '(?<x>a)\\k<x>', 'a{1,2000}', '[a'])(
  'the invalid or unsupported pattern %s is rejected and quoted in the error',
  (pattern) => {
    expect(() => compilePattern(pattern)).toThrow(
      `the pattern ${JSON.stringify(pattern)} is invalid or unsupported`,
    );
  },
);
