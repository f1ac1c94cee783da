import { resumeUrl } from '../../../../nodes/internals/resume';

const WAITING = { execution: '17', node: 'a1b2', secret: 'f00d' };
const PUBLIC = 'https://n8n.example.com/automation/webhook-waiting';

test.each([
  ['by default', {}, 'http://127.0.0.1:5678/webhook-waiting'],
  [
    'with its own port, address and path',
    {
      N8N_PORT: '8080',
      N8N_LISTEN_ADDRESS: '10.0.0.7',
      N8N_ENDPOINT_WEBHOOK_WAIT: 'hooks/waiting',
      N8N_PATH: '/automation/',
    },
    'http://10.0.0.7:8080/hooks/waiting',
  ],
  ['on IPv6', { N8N_LISTEN_ADDRESS: '::1' }, 'http://[::1]:5678/webhook-waiting'],
  [
    'with a certificate',
    { N8N_PROTOCOL: 'https', N8N_SSL_KEY: '/key.pem', N8N_SSL_CERT: '/cert.pem' },
    'https://127.0.0.1:5678/webhook-waiting',
  ],
  [
    'behind a proxy that has the certificate',
    { N8N_PROTOCOL: 'https' },
    'http://127.0.0.1:5678/webhook-waiting',
  ],
  [
    'with separate webhook processes alone, which have the public address',
    { N8N_DISABLE_PRODUCTION_MAIN_PROCESS: 'true' },
    PUBLIC,
  ],
])('n8n %s: a waiting execution is continued at its address', (_how, env, base) => {
  const { url, isOwn } = resumeUrl(WAITING, PUBLIC, env);
  expect(url.href).toBe(`${base}/17/a1b2?signature=f00d`);
  expect(isOwn).toBe(base !== PUBLIC);
});

test('what names an execution cannot name another server or path', () => {
  const named = { execution: '//evil.example/?x=', node: '../../rest/login#', secret: '&admin=1' };
  const { url } = resumeUrl(named, PUBLIC, {});
  expect(url.origin).toBe('http://127.0.0.1:5678');
  expect(url.pathname).toMatch(/^\/webhook-waiting\/[^/]+\/[^/]+$/);
  expect([...url.searchParams.keys()]).toEqual(['signature']);
});
