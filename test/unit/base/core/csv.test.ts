import { formatCsv } from '../../../../src/base/core/csv';

test('formatCsv quotes strings, writes numbers without an exponent, and leaves null empty', () => {
  expect(formatCsv([['a,"b"\nc', 'e-mail@x', 1e-7, 1234.5, true, null], ['']])).toBe(
    '\ufeff"a,""b""\nc","e-mail@x",0.0000001,1234.5,true,\r\n""\r\n',
  );
});

test.each([
  '=1+1',
  '+49',
  '-2',
  '@SUM(A1)',
  '＝1',
  '  =1',
  '\u200b=1',
  '\t=1',
  '\r=1',
  'a\n=1',
  'a;=1',
  'a;"=1',
  'a\t@b',
  '"=1',
])('the CSV value %j cannot start a formula, whichever separator a spreadsheet uses', (text) => {
  const cells = formatCsv([['first', text]])
    .replace(/["\u200b ]/g, '')
    .split(/[,;\t\r\n]/);
  expect(cells.filter((cell) => /^[=+@＝-]/.test(cell))).toEqual([]);
});
