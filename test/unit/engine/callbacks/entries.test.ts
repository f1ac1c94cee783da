import {
  isAllowed,
  readCallbackSettings,
  readCallbackUrl,
} from '../../../../src/engine/callbacks/urls';

const [A, B] = ['https://a.example/hooks', 'http://[::1]'];
const read = (urls: string) => readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: urls }).addresses;
const readClient = (urls: unknown) =>
  readCallbackSettings({ AGENT_SWARM_CALLBACK_CLIENTS: JSON.stringify({ shop: { urls } }) })
    .clients ?? [];

test.each([
  `${A};${B}`,
  `${A}; ${B};`,
  `${A}\r\n${B}\r\n`,
  `"${A}, ${B}"`,
  `'${A}';'${B}'`,
  `“${A}” “${B}”`,
  `${A}\u200b,\u00a0${B}`,
  JSON.stringify([A, B], null, 2),
  JSON.stringify([A, B]).replaceAll('/', '\\/'),
  `'["${A}", "${B}"]'`,
  `[${A}, ${B}]`,
  `- ${A}\n- ${B}`,
  `# https://old.example/\n${A} # the shop\n#https://old.example/\n${B}`,
])('the allowlist %j is parsed into exactly two URLs', (text) => {
  expect(read(text)).toEqual([A, B]);
  expect(readClient([text])).toEqual([{ name: 'shop', urls: [A, B] }]);
});

test.each([
  ['https://a.example/hooks;v=1', 'https://a.example/hooks;v=1/7'],
  ['HTTPS://A.EXAMPLE/*', 'https://a.example/7'],
  ['https://bücher.example', 'https://xn--bcher-kva.example/7'],
  ['http://n8n_worker:5678', 'http://n8n_worker:5678/7'],
  ['https://a.example/projects/a%2Fb', 'https://a.example/projects/a%2Fb/7'],
])('the allowlist entry %s allows the callback URL %s', (entry, url) => {
  expect(isAllowed(url, read(entry))).toBe(true);
});

test.each([
  ['a.example', 'does not start with https://'],
  ['*.a.example', 'does not start with https://'],
  ['localhost:5678', 'does not start with https://'],
  ['https://a.example:*/', 'has an unsupported wildcard'],
  ['https://a.example/hooks*', 'has an unsupported wildcard'],
  ['https://a.example/hook?token=*', 'has an unsupported wildcard'],
  ['https:///hooks', 'has no valid host'],
  ['https://.a.example/', 'has no valid host'],
  ['https://${HOST}/', 'has no valid host'],
  ['https://a.example/orders/{id}', 'has a placeholder'],
  ['https://a.example/orders/:id', 'has a placeholder'],
  ['https://a.example/|https://b.example/', 'has a placeholder or an unknown separator at |'],
  ['https://a.example\\nhttps://b.example', 'has a placeholder or an unknown separator at \\'],
  ['https://a.example/#/hooks', 'has a fragment'],
])('the allowlist entry %s is rejected because it %s', (entry, cause) => {
  const shown = JSON.stringify(entry.replace(/([?#]).*/, '$1***'));
  expect(() => read(`${A},${entry}`)).toThrow(
    `AGENT_SWARM_CALLBACK_URLS contains ${shown}, which ${cause}`,
  );
});

test('a client with an invalid allowlist entry keeps exclusive use of its valid callback URLs', () => {
  const clients = readClient([A, 'b.example']);
  expect(clients[0]?.problem).toContain('"b.example"');
  expect(isAllowed(A, ['https://a.example/'], clients, 'desk')).toBe(false);
});

test.each([
  ['https://b.example/hooks', 'whose host is not in the allowlist'],
  ['http://a.example/hooks', 'a different scheme'],
  ['https://a.example:8443/hooks', 'a different port'],
  ['https://a.example/hook', 'has a path that the allowlist does not cover'],
  ['https://a.example/hooks/a%2Fb', 'a server could resolve'],
  ['https://a.example/?token=WRONG', 'has a query that the allowlist does not cover'],
])(
  'the callback URL %s is rejected with an error that says "%s" and reveals no token',
  (url, problem) => {
    const refuse = () => readCallbackUrl(url, [A, 'https://a.example/?token=RIGHT']);
    expect(refuse).toThrow(problem);
    const harmless = expect.not.stringMatching(/RIGHT|WRONG|add https:\/\/a\.example\/ /);
    expect(refuse).toThrow(expect.objectContaining({ message: harmless, hint: harmless }));
  },
);
