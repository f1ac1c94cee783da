import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import type { ITriggerFunctions } from 'n8n-workflow';

import {
  checkReadiness,
  resumeUrl,
} from '../../../../../../nodes/lib/n8nInternals/resuming/resume';
import { canSuspendAgain } from '../../../../../../nodes/lib/n8nInternals/resuming/resumeTimer';
import type { WaitingExecution } from '../../../../../../src';

const WAITING = { execution: '17', node: 'a1b2', secret: 'f00d' };
const PUBLIC = 'https://n8n.example.com/automation/webhook-waiting';

test.each([
  ['by default', {}, 'http://127.0.0.1:5678/webhook-waiting'],
  [
    'with a custom port, address and path',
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
    'behind a TLS-terminating proxy',
    { N8N_PROTOCOL: 'https' },
    'http://127.0.0.1:5678/webhook-waiting',
  ],
  [
    'when only dedicated webhook processes serve requests',
    { N8N_DISABLE_PRODUCTION_MAIN_PROCESS: 'true' },
    PUBLIC,
  ],
])('the URL for resuming an execution is correct %s', (_how, env, base) => {
  const { url, isOwn } = resumeUrl(WAITING, PUBLIC, env);
  expect(url.href).toBe(`${base}/17/a1b2?signature=f00d`);
  expect(isOwn).toBe(base !== PUBLIC);
});

test("the execution ID, node ID and secret cannot change the resume URL's host, path structure or query parameters", () => {
  const named = { execution: '//evil.example/?x=', node: '../../rest/login#', secret: '&admin=1' };
  const { url } = resumeUrl(named, PUBLIC, {});
  expect(url.origin).toBe('http://127.0.0.1:5678');
  expect(url.pathname).toMatch(/^\/webhook-waiting\/[^/]+\/[^/]+$/);
  expect([...url.searchParams.keys()]).toEqual(['signature']);
});

test.each([
  ['tcp://10.96.0.7:5679', 5678],
  ['', 5678],
  ['  ', 5678],
  ['"8080"', 5678],
  ['8080/tcp', 5678],
  [' 8080\n', 8080],
  ['08080', 8080],
  ['+8080', 8080],
  ['8080.0', 8080],
  ['8e3', 8000],
  ['0x1F90', 8080],
])('N8N_PORT=%j means port %d, as in n8n', (N8N_PORT, port) => {
  expect(resumeUrl(WAITING, PUBLIC, { N8N_PORT }).url.host).toBe(`127.0.0.1:${port}`);
});

test('N8N_PORT_FILE applies only if N8N_PORT is unset, as in n8n', () => {
  const folder = mkdtempSync(join(tmpdir(), 'agent-swarm-port-'));
  const N8N_PORT_FILE = join(folder, 'port');
  writeFileSync(N8N_PORT_FILE, '8080\n');
  const ports = [{ N8N_PORT_FILE }, { N8N_PORT_FILE, N8N_PORT: '' }].map(
    (env) => resumeUrl(WAITING, PUBLIC, env).url.port,
  );
  rmSync(folder, { recursive: true });
  expect(ports).toEqual(['8080', '5678']);
});

test('N8N_PORT=0 gives an explanatory error if the random port cannot be determined', () => {
  expect(() => resumeUrl(WAITING, PUBLIC, { N8N_PORT: '0' })).toThrow('random port');
});

test.each([
  ['TRUE', false],
  ['1', false],
  ['"true"', true],
  ['true ', true],
  ['yes', true],
])(
  'with N8N_DISABLE_PRODUCTION_MAIN_PROCESS=%j, it is %s that resume requests go to the main process',
  (value, isOwn) => {
    const env = { N8N_DISABLE_PRODUCTION_MAIN_PROCESS: value };
    expect(resumeUrl(WAITING, PUBLIC, env).isOwn).toBe(isOwn);
  },
);

const inSeconds = (seconds: number) => new Date(Date.now() + seconds * 1000).toISOString();
const recordWith = (more: object = {}) => ({
  resumeToken: 'f00d',
  waitTill: inSeconds(3600),
  resultData: { runData: { Start: [{ source: [], startTime: 5 }] } },
  executionData: { nodeExecutionStack: [{ node: { id: 'a1b2' } }] },
  ...more,
});
const tokenless = recordWith({ resumeToken: undefined });
const since = (startedAt?: number) => ({ execution: '17', node: 'a1b2', startedAt });

test.each<[string, string, object | undefined, WaitingExecution?]>([
  ['is suspended at the node', 'ready', recordWith()],
  ['was suspended without a timer', 'ready', recordWith({ waitTill: new Date('3000-01-01') })],
  ['still runs', 'not_ready', recordWith({ waitTill: undefined })],
  ['was stopped', 'not_ready', recordWith({ resultData: { error: {} } })],
  ['waits at another node', 'not_ready', recordWith(), { ...WAITING, node: 'other' }],
  ['has a timer that may be armed', 'not_ready', recordWith({ waitTill: inSeconds(70) })],
  ['has an overdue timer', 'not_ready', recordWith({ waitTill: inSeconds(-600) })],
  ['does not exist', 'foreign', undefined],
  ['has another token', 'foreign', recordWith({ resumeToken: 'beef' })],
  ['lacks the token', 'foreign', tokenless],
  ['has no token and the same start', 'ready', tokenless, since(5)],
  ['has no token and another start', 'foreign', tokenless, since(6)],
  ['has no token and was stored by 1.1.0', 'ready', tokenless, since()],
])(
  'if an execution %s, the check before resuming it returns "%s"',
  async (...[, readiness, record, waiting = WAITING]) => {
    const context = { additionalData: { getRunExecutionData: () => Promise.resolve(record) } };
    expect(await checkReadiness(context as unknown as ITriggerFunctions, waiting)).toBe(readiness);
  },
);

test('a sub-workflow may suspend repeatedly only on n8n versions that keep its caller waiting', () => {
  const called = { runExecutionData: { parentExecution: { executionId: '1' } } };
  const versions = ['2.0.0', '2.9.4', '2.40.7', '3.0.0', ''];
  expect(versions.filter((one) => canSuspendAgain(called, one))).toEqual(['2.40.7', '3.0.0']);
  expect(canSuspendAgain({ runExecutionData: {} }, '2.0.0')).toBe(true);
});
