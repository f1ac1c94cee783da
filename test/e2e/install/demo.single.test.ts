import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';

import { newBrowser, textOf } from '../../support/clients/dashboardVisitor';
import { WAIT_LIMIT_MS } from '../../support/time/waitLimit';

const REPOSITORY = join(__dirname, '../../..');

/**
 * When the test interrupts the demo. This leaves a stalled demo time to report the stall, and comes before Jest's
 * timeout, which would hide the demo's output and leave its servers running.
 */
const LIMIT_MS = 3 * WAIT_LIMIT_MS;

/**
 * Returns the variables that a developer's shell might export, with every server address pointing to the test's
 * listener on `port`.
 */
function exportedVariables(port: number): Record<string, string> {
  const url = `http://127.0.0.1:${port}`;
  return {
    OPENAI_API_KEY: 'key-of-the-test',
    OPENAI_BASE_URL: `${url}/v1`,
    RABBITMQ_URL: `amqp://127.0.0.1:${port}`,
    RABBITMQ_MANAGEMENT_URL: url,
    REDIS_URL: `redis://127.0.0.1:${port}`,
    DOCKER_HOST: `tcp://127.0.0.1:${port}`,
    DB_TYPE: 'postgresdb',
    DB_POSTGRESDB_HOST: '127.0.0.1',
    DB_POSTGRESDB_PORT: String(port),
    EXECUTIONS_MODE: 'queue',
    QUEUE_BULL_REDIS_HOST: '127.0.0.1',
    QUEUE_BULL_REDIS_PORT: String(port),
    N8N_OTEL_ENABLED: 'true',
    N8N_OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    LANGSMITH_TRACING: 'true',
    LANGSMITH_ENDPOINT: url,
    HTTP_PROXY: url,
    NODE_USE_ENV_PROXY: '1',
  };
}

/** Runs the demo without a terminal, follows its link to the dashboard, and interrupts it. */
async function demo(
  args: string[],
  exported: Record<string, string>,
): Promise<{ code: number | null; output: string; screen: string }> {
  const child = spawn(process.execPath, [join(REPOSITORY, 'scripts/demo.mjs'), ...args], {
    cwd: REPOSITORY,
    env: { ...process.env, ...exported },
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: LIMIT_MS,
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (bytes: Buffer) => (output += bytes.toString()));
  }
  const closed = new Promise<number | null>((resolve) => child.on('close', resolve));
  const offered = new Promise((resolve) =>
    child.stdout.on('data', () => output.includes('Press Ctrl-C') && resolve(true)),
  );
  await Promise.race([closed, offered]);
  const screen = await follow(/http\S+login\?token=\S+/.exec(output)?.[0] ?? '').catch(String);
  child.kill('SIGTERM');
  return { code: await closed, output, screen };
}

async function follow(link: string): Promise<string> {
  const { origin, searchParams } = new URL(link);
  const visit = newBrowser();
  await visit(link);
  const { headers } = await visit(`${origin}/login`, {
    name: 'ada',
    secret: searchParams.get('token') ?? '',
  });
  return await textOf(await visit(`${origin}/${headers.get('location')}`));
}

/**
 * The expected count in each row of the demo's result table. The demo also checks these counts itself, and reports a
 * mismatch through its exit code.
 */
const PROMISES = {
  'Every document is summarised, or dead-lettered with a reason': 60,
  "No LLM request is rejected by the provider's rate limit": 0,
  'Failed LLM requests are retried': 5,
  'A swarm writes one report, with the findings of all its agents': 8,
  'A document that is sent twice runs once': 15,
  'Invalid messages are dead-lettered and block nothing': 7,
  'No task is left in the queues': 0,
  'No summary is stored twice, unless n8n is killed at that moment': 1,
};

test('the demo passes all its checks and ignores server URLs in environment variables', async () => {
  let connections = 0;
  const listener = createServer((socket) => {
    connections += 1;
    socket.destroy();
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  const exported = exportedVariables((listener.address() as AddressInfo).port);
  const { code, output, screen } = await demo(['--stay', '--documents', '60'], exported).finally(
    () => listener.close(),
  );
  const rows = [...output.matchAll(/^ {2}✓ (\S.*?) {2,}(\d+)(?: of \d+)?$/gm)];
  const found = Object.fromEntries(rows.map(([, name, value]) => [name, Number(value)]));
  expect({ code, connections, found, output }).toEqual({
    code: 0,
    connections: 0,
    found: PROMISES,
    output,
  });
  expect(screen).toMatch(/What are these packages for\? Done .*8 of 8 tasks done/);
  expect(output.match(/^\w+(?= is ignored.* -- --\w+$)/gm)).toEqual([
    'OPENAI_API_KEY',
    'RABBITMQ_URL',
    'REDIS_URL',
  ]);
});
