import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import {
  isAllowed,
  NO_CALLBACKS,
  readCallbackSettings,
  readCallbackUrl,
  readRecipient,
  recipientOf,
} from '../../../../src/engine/callbacks/urls';

const read = (urls: string, secret = '') =>
  readCallbackSettings({
    AGENT_SWARM_CALLBACK_URLS: urls,
    AGENT_SWARM_CALLBACK_SECRET: secret,
  });

test('the callback allowlist is read from an environment variable, and is empty by default', () => {
  expect(readCallbackSettings({})).toEqual(NO_CALLBACKS);
  const addresses = ['https://a.example/', 'http://b.example:8080/x'];
  expect(read(`${addresses[0]},\n ${addresses[1]} `).addresses).toEqual(addresses);
});

test.each([
  ['hooks.example.com', ''],
  ['*', ''],
  ['ftp://hooks.example.com/', ''],
  ['https://user:password@hooks.example.com/', ''],
  ['https://*/', ''],
  ['https://*.com/', ''],
  ['https://shop-*.example.com/', ''],
  ['https://hooks.example.com/*/done', ''],
  ['', `${'A'.repeat(32)} c2hvcnQ=`],
  ['', ','],
  ['', 'my secret'],
  ['', 'whsec_c2hvcnQ='],
])(
  'the allowlist "%s" with the secret "%s" is rejected, naming the invalid variable',
  (urls, secret) => {
    const field = `AGENT_SWARM_CALLBACK_${secret === '' ? 'URLS' : 'SECRET'}`;
    expect(() => read(urls, secret)).toThrow(expect.objectContaining({ field }));
  },
);

test.each([
  ['https://hooks.example.com/', 'https://hooks.example.com'],
  ['https://hooks.example.com', 'HTTPS://Hooks.Example.COM:443/a/b?c=d'],
  ['https://hooks.example.com:443/a/', 'https://hooks.example.com/a'],
  ['https://hooks.example.com/a', 'https://hooks.example.com/x/../a/b'],
  ['http://127.0.0.1:5678/', 'http://127.1:5678/webhook/a'],
  ['https://hooks.example.com/a/*', 'https://hooks.example.com/a/b'],
  ['https://*.example.com/', 'https://a.b.example.com/c'],
  ['https://hooks.example.com/a?b=1&c=%2Fd', 'https://hooks.example.com/a?c=/d&order=7&b=1'],
])('the allowlist entry %s allows the callback URL %s', (allowed, address) => {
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
  ['https://*.example.com/', 'https://example.com/'],
  ['https://*.example.com/', 'https://myexample.com/'],
  ['https://*.example.com/', 'https://a.example.com.other.test/'],
  ['https://*.example.com/', 'https://a.example.com:8443/'],
  ['https://hooks.example.com/a?id=7', 'https://hooks.example.com/a'],
  ['https://hooks.example.com/a?id=7', 'https://hooks.example.com/a?id=8'],
  ['https://hooks.example.com/a?id=7', 'https://hooks.example.com/a?id=7&id=8'],
  ['https://hooks.example.com/a?id=7', 'https://hooks.example.com/a?id=7&ID[]=8'],
  ['https://hooks.example.com/a?id=7', 'https://hooks.example.com/a?ID=7'],
  ['https://hooks.example.com/a?done', 'https://hooks.example.com/a'],
  ['https://hooks.example.com/?route=/done', 'https://hooks.example.com/admin?route=/done'],
])('the allowlist entry %s does not allow the callback URL %s', (allowed, address) => {
  expect(isAllowed(address, [allowed])).toBe(false);
  expect(() => readCallbackUrl(address, [allowed])).toThrow(
    expect.objectContaining({ field: 'Callback URL' }),
  );
});

test('the error for a path outside the allowlist suggests allowing that path rather than the whole host', () => {
  expect(() =>
    readCallbackUrl('https://a.example/hook/7?token=1', ['https://a.example/hooks']),
  ).toThrow(
    expect.objectContaining({
      message: expect.stringMatching(/path.*\/hook\/7$/),
      hint: expect.stringContaining('add https://a.example/hook/7 to AGENT_SWARM_CALLBACK_URLS'),
    }),
  );
});

describe('allowlists of API clients', () => {
  const HOST = 'https://hooks.example';
  const clients = Object.entries({
    shop: [`${HOST}/team/shop`, `${HOST}/hook?account=7`, 'https://shop.apps.example/'],
    staging: [`${HOST}/team/shop/`],
    team: [`${HOST}/team`, 'https://*.apps.example/'],
    muted: [],
  }).map(([name, urls]) => ({ name, urls }));
  const senders = ['shop', 'staging', 'team', 'muted', 'unlisted', undefined];

  test.each([
    ['/team/shop/7', ['shop', 'staging', 'Dispatch']],
    ['/team/shopping', ['team', 'Dispatch']],
    ['/other', ['unlisted', 'Dispatch']],
    ['/hook?account=7&order=1', ['shop', 'Dispatch']],
    ['/hook?account=8', ['unlisted', 'Dispatch']],
    ['/hook?account=8&Account=7', ['Dispatch']],
    ['/team/SHOP', ['Dispatch']],
    ['/team/%73hop', ['Dispatch']],
    ['/team//shop', ['Dispatch']],
    ['/team/shop;a/7', ['Dispatch']],
    ['/other/..%2fteam/shop', ['Dispatch']],
    ['https://shop.apps.example/', ['shop']],
    ['https://other.apps.example/', ['team']],
  ])('the callback URL %s is allowed only for the senders %j', (path, expected) => {
    const url = path.startsWith('/') ? HOST + path : path;
    const allowed = senders.filter((client) => isAllowed(url, [HOST], clients, client));
    expect(allowed.map((client) => client ?? 'Dispatch')).toEqual(expected);
  });

  test('the error for a rejected URL names the allowlist setting of that client', () => {
    expect(() => readCallbackUrl(`${HOST}/other`, [HOST], clients, 'shop')).toThrow(
      expect.objectContaining({
        hint: expect.stringContaining('"shop" in AGENT_SWARM_CALLBACK_CLIENTS'),
      }),
    );
  });
});

test.each(['shop', 'a/b <c> #%', 'Büro', '', undefined])(
  'a callback recipient with the API client %j survives encoding and decoding',
  (client) => {
    const [url, task] = ['https://a.example/b?c=d#e', 'one #<two> three\n'];
    expect(readRecipient(recipientOf(url, task, client), true)).toEqual([url, task, client]);
  },
);

describe('callback secrets', () => {
  const [ONE, TWO] = [Buffer.alloc(32, 1), Buffer.alloc(24, 2)] as const;
  const [one, two] = [ONE.toString('base64'), `whsec_${TWO.toString('base64')}`];
  const urls = ['https://shop.example/'];
  const clientsOf = (clients: object) =>
    readCallbackSettings({ AGENT_SWARM_CALLBACK_CLIENTS: JSON.stringify(clients) }).clients;
  const folder = mkdtempSync(join(tmpdir(), 'callback-settings-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  const fileWith = (name: string, text: string) => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };

  test.each([' ', ',', '\r\n'])('multiple secrets may be separated by %j', (separator) => {
    const secret = [one, two].join(separator);
    expect(read('', secret)).toMatchObject({ secret: ONE, moreSecrets: [TWO] });
    expect(clientsOf({ shop: { urls: urls[0], secret } })).toEqual([
      { name: 'shop', urls, secrets: [ONE, TWO] },
    ]);
  });

  test('each setting can be read from a *_FILE variable, even if the plain variable is set but empty', () => {
    const settings = readCallbackSettings({
      AGENT_SWARM_CALLBACK_URLS_FILE: fileWith('urls', `${urls[0]}\n`),
      AGENT_SWARM_CALLBACK_SECRET: '',
      AGENT_SWARM_CALLBACK_SECRET_FILE: fileWith('secret', `\ufeff${one}\r\n`),
      AGENT_SWARM_CALLBACK_CLIENTS_FILE: fileWith('clients', JSON.stringify({ shop: { urls } })),
    });
    expect(settings).toEqual({ addresses: urls, secret: ONE, clients: [{ name: 'shop', urls }] });
  });

  test.each([
    ['cannot be read (ENOENT)', () => ({ AGENT_SWARM_CALLBACK_SECRET_FILE: join(folder, two) })],
    ['cannot be read (EISDIR)', () => ({ AGENT_SWARM_CALLBACK_CLIENTS_FILE: folder })],
    [
      'points to an empty file',
      () => ({ AGENT_SWARM_CALLBACK_SECRET_FILE: fileWith('empty', '\n') }),
    ],
    [
      'is set together with',
      () => ({ AGENT_SWARM_CALLBACK_SECRET: two, AGENT_SWARM_CALLBACK_SECRET_FILE: folder }),
    ],
    ['is not JSON', () => ({ AGENT_SWARM_CALLBACK_CLIENTS: `{"shop": {"secret": ${two}}}` })],
    ['is not a JSON object', () => ({ AGENT_SWARM_CALLBACK_CLIENTS: `["${two}"]` })],
    [
      'without credentials',
      () => ({ AGENT_SWARM_CALLBACK_URLS: `https://me:${two}@a.example/?t=${two}` }),
    ],
  ])('invalid settings are rejected without revealing the secret: %s', (problem, env) => {
    expect(() => readCallbackSettings(env())).toThrow(problem);
    expect(() => readCallbackSettings(env())).not.toThrow(two);
  });

  test.each([
    ['secret must be at least 24 bytes', { urls, secret: '' }],
    ['secret must be at least 24 bytes', { urls, secret: [] }],
    ['secret must be at least 24 bytes', { urls, secret: [one, `${two}!`] }],
    ['secret must be a string or a list', { urls, secret: null }],
    ['unknown field "secrets"', { urls, secrets: [two] }],
    ['urls is missing', { secret: two }],
    ['urls contains "shop.example"', { urls: ['shop.example'], secret: two }],
    ['the entry is not a JSON object', two],
  ])('an invalid client entry is reported without affecting other clients: %s', (problem, shop) => {
    const [invalid, valid] = clientsOf({ shop, desk: { urls, secret: one } }) ?? [];
    expect(invalid?.problem).toContain('AGENT_SWARM_CALLBACK_CLIENTS is invalid for "shop"');
    expect(invalid?.problem).toContain(problem);
    expect(invalid?.problem).not.toContain(two);
    expect(valid).toEqual({ name: 'desk', urls, secrets: [ONE] });
  });
});
