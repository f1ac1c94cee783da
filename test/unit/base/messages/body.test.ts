import { decodeFile, decodeText, notJson, parseBody } from '../../../../src/base/messages/body';

test.each([
  ['UTF-8', Buffer.from('Müller\n5 €\n')],
  ['UTF-8 with a byte order mark', Buffer.from('\ufeffMüller\n5 €\n')],
  ['UTF-8 with Windows line endings', Buffer.from('Müller\r\n5 €\r\n')],
  ['UTF-16', Buffer.from('\ufeffMüller\r\n5 €\r\n', 'utf16le')],
  ['big-endian UTF-16', Buffer.from('\ufeffMüller\n5 €\n', 'utf16le').swap16()],
])('a file encoded as %s is decoded', (_name, bytes) => {
  expect(decodeFile(bytes, 'file')).toBe('Müller\n5 €\n');
});

test('a file in a legacy encoding such as Latin-1 is rejected as ambiguous', () => {
  expect(() => decodeFile(Buffer.from('Müller', 'latin1'), '--intake')).toThrow(
    'uses a legacy encoding, such as windows-1252',
  );
});

test.each(['windows-1252', 'ISO-8859-1'])(
  'a message encoded as %s keeps dashes and euro signs',
  (charset) => {
    const bytes = Buffer.from([0x4d, 0xfc, 0x20, 0x96, 0x20, 0x80]);
    expect(decodeText(bytes, { contentType: `application/json; charset=${charset}` })).toBe(
      'Mü – €',
    );
  },
);

test.each([
  ['{\n  "a": 1\n  "b": 2\n}', 'is not JSON: see lines 2 and 3'],
  ['{\n  "a": 1,\n}', 'is not JSON: see lines 2 and 3'],
  ["{\n  'a': 1\n}", 'is not JSON: see lines 1 and 2'],
  ['{\n  "long enough to be quoted in part": 1,\n  "b": NaN, "c": 2\n}', 'is not JSON: see line 3'],
  ['// comments are not part of JSON\n{ "a": 1 }', 'is not JSON: see line 1'],
  ['{"a": tru}', 'is not JSON'],
  [' \n', 'is empty'],
])('the error for the invalid JSON %j says that it %s', (text, problem) => {
  expect(notJson(text)).toBe(problem);
});

test('long numeric IDs keep all their digits, even with the ".0" that a spreadsheet appends', () => {
  const text = '{"order":7091800003790954036.0,"price":12.50,"small":7.0}';
  expect(parseBody(text)).toEqual({ order: '7091800003790954036', price: 12.5, small: 7 });
});
