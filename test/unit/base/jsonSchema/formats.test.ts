import { ALL_FORMATS } from '../../../../src/base/jsonSchema/formats';
import { expectCpuBelow } from '../../../support/time/cpuTime';
import { verdict } from './verdict';

const isValid = (format: string, value: unknown, checksAll?: boolean) =>
  verdict({ format, 'x-assert-formats': checksAll }, value) === 'valid';

describe.each([false, true])('with x-assert-formats %s', (checksAll) => {
  test.each([
    [
      'email',
      ['r&d@example.com', "o'neil+a=b@mail.xn--p1ai"],
      ['a@b', 'a b@example.com', 'a..b@c.de'],
    ],
    [
      'uuid',
      ['11111111-1111-1111-1111-111111111111', '6F9619FF-8B86-D011-B42D-00C04FC964FF'],
      ['1111', '11111111-1111-1111-1111-11111111111g'],
    ],
    ['date', ['2024-02-29'], ['2023-02-29', '29.02.2024']],
    [
      'date-time',
      [
        '2026-01-31T09:30:00.123456+01:00',
        '2026-01-31T09:30Z',
        '2026-01-31 09:30:00+0100',
        '2016-12-31t23:59:60z',
      ],
      ['2026-01-31T09:30:00', '2026-02-30T09:30:00Z'],
    ],
    [
      'uri',
      ['https://de.wikipedia.org/wiki/Köln', 'urn:a:b', 's3://bucket/key'],
      ['example.com', '/a'],
    ],
  ])('the format %s is checked', (format, valid, invalid) => {
    const all = [...valid, ...invalid];
    expect(all.filter((value) => isValid(format, value, checksAll))).toEqual(valid);
  });
});

test.each([
  ['ipv4', '10.0.0.1', '10.0.0.256'],
  ['ipv6', '::1', '12345::'],
  ['hostname', 'n8n.example.com', 'a b'],
  ['time', '09:30:00Z', '25:00:00Z'],
  ['duration', 'PT5M', '5 minutes'],
  ['url', 'http://10.0.0.1:5678/a', 'example.com'],
  ['byte', 'aGVs\r\nbG8=', 'no base64!\n'],
  ['idn-email', 'jörg@müller.de', 'jörg'],
  ['idn-hostname', 'müller.de', 'müller\u00a0de'],
  ['int32', 5, 2 ** 31],
])('the format %s is only checked with x-assert-formats', (format, valid, invalid) => {
  expect([isValid(format, valid, true), isValid(format, invalid, true)]).toEqual([true, false]);
  expect(isValid(format, invalid)).toBe(true);
});

test.each(Object.keys(ALL_FORMATS))('validating the format %s takes linear time', (format) => {
  const texts = ['', 'a@', 'http://', 'P', '#/'].flatMap((start) =>
    ['a', 'a-', 'a.', 'a:', '/', '1'].map((unit) => `${start}${unit.repeat(30_000)}\u0000 (`),
  );
  // A quadratic check would take about a second per string.
  expectCpuBelow(1500, () => texts.forEach((text) => isValid(format, text, true)));
});
