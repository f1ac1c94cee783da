import {
  isAllowed,
  NO_CALLBACKS,
  readCallbackSettings,
  readCallbackUrl,
} from '../../../src/callbacks/urls';

const read = (urls: string, secret = '') =>
  readCallbackSettings({
    AGENT_SWARM_CALLBACK_URLS: urls,
    AGENT_SWARM_CALLBACK_SECRET: secret,
  });

test('without the variables nobody is called, and several addresses may be on lines of their own', () => {
  expect(readCallbackSettings({})).toEqual(NO_CALLBACKS);
  const addresses = ['https://a.example/', 'http://b.example:8080/x'];
  expect(read(`${addresses[0]},\n ${addresses[1]} `).addresses).toEqual(addresses);
});

test.each([
  ['hooks.example.com', ''],
  ['*', ''],
  ['ftp://hooks.example.com/', ''],
  ['https://user:password@hooks.example.com/', ''],
  ['', 'my secret'],
  ['', 'whsec_c2hvcnQ='],
])('a setting that cannot be used is refused by its name: "%s" "%s"', (urls, secret) => {
  const field = `AGENT_SWARM_CALLBACK_${secret === '' ? 'URLS' : 'SECRET'}`;
  expect(() => read(urls, secret)).toThrow(expect.objectContaining({ field }));
});

test.each([
  ['https://hooks.example.com/', 'https://hooks.example.com'],
  ['https://hooks.example.com', 'HTTPS://Hooks.Example.COM:443/a/b?c=d'],
  ['https://hooks.example.com:443/a/', 'https://hooks.example.com/a'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/x/../a/b'],
  ['http://127.0.0.1:5678/', 'http://127.1:5678/webhook/a'],
])('%s allows %s', (allowed, address) => {
  expect(isAllowed(address, ['https://other.example/', allowed])).toBe(true);
});

test.each([
  ['https://hooks.example.com', 'https://hooks.example.com.evil.test/'],
  ['https://hooks.example.com', 'https://hooks.example.com@evil.test/'],
  ['https://hooks.example.com', 'https://user@hooks.example.com/'],
  ['https://hooks.example.com', 'https://evil.test\\@hooks.example.com/'],
  ['https://hooks.example.com', 'http://hooks.example.com/'],
  ['https://hooks.example.com', 'https://hooks.example.com:8443/'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/ab'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/a/../b'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/a/%2e%2e/b'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/a/..%2fb'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/a/..;/b'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/a/%2e%2e;/b'],
  ['https://hooks.example.com/a', 'not an address'],
])('%s does not allow %s', (allowed, address) => {
  expect(isAllowed(address, [allowed])).toBe(false);
  expect(() => readCallbackUrl(address, [allowed])).toThrow(
    expect.objectContaining({ field: 'Callback URL' }),
  );
});
