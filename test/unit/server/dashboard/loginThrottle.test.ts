import { throttleKey } from '../../../../src/server/dashboard/session';

test.each([
  ['2001:db8:1:2:a:b:c:d', '2001:db8:1:2::1', true],
  ['2001:db8::1:a:b:c', '2001:db8::2:a:b:c', true],
  ['2001:db8::1', '2001:db8:0:0:1::', true],
  ['2001:db8:1::1', '2001:db8:1:0:a:b:c:d', true],
  ['fe80::1%eth0.7', 'fe80::2%eth0.7', true],
  ['2001::1:a:b:c:d', '2001::2:a:b:c:d', false],
  ['2001:db8:1:2::1', '2001:db8:1:3::1', false],
  ['192.0.2.1', '192.0.2.2', false],
  ['::ffff:192.0.2.1', '::ffff:192.0.2.2', false],
])(
  'failed logins are counted per IPv4 address or IPv6 /64 network (%s and %s counted together: %s)',
  (first, second, isShared) => {
    expect(throttleKey(first) === throttleKey(second)).toBe(isShared);
  },
);
