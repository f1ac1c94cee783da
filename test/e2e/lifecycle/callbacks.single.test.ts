import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { personalise, readExample } from '../../../scripts/demo/workflows';
import { brokerSchema } from '../../../src/base/domain/settings';
import { cancelTask } from '../../../src';
import { withRedis } from '../../../src/base/redis/client';
import { startServer } from '../../../src/server/server';
import { queueIdOfQueue } from '../../../src/engine/queues/queues';
import { apiKeyOf, postAs } from '../../support/clients/apiClients';
import { startChild } from '../../support/process/childProcess';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { n8nFolder, node24 } from '../../support/process/programs';
import { type ReceivedCall, type Receiver, startReceiver } from '../../support/mocks/receiver';
import { redisFlags } from '../../support/servers/redisAddress';
import { ACTION, chain, effectNode, triggerNode } from '../../support/n8n/swarmWorld';
import { publish } from '../../support/nodes/workflowNodes';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';

const newSecret = () => `whsec_${randomBytes(32).toString('base64')}`;
const SECRETS = {
  shared: newSecret(),
  nextShared: newSecret(),
  acme: newSecret(),
  nextAcme: newSecret(),
};

let folder: string;
let receiver: Receiver;
let status = 200;
const world = useOwnN8n(async () => {
  receiver = await startReceiver(() => status);
  folder = await mkdtemp(join(tmpdir(), 'callbacks-'));
  const clients = {
    acme: { urls: [`${receiver.url}/acme`], secret: [SECRETS.acme, SECRETS.nextAcme] },
    broken: { urls: [`${receiver.url}/broken`], secret: 'too short' },
  };
  await writeFile(join(folder, 'clients.json'), JSON.stringify(clients));
  return {
    env: {
      AGENT_SWARM_CALLBACK_URLS: `${receiver.url}/`,
      AGENT_SWARM_CALLBACK_SECRET: `${SECRETS.shared},${SECRETS.nextShared}`,
      AGENT_SWARM_CALLBACK_CLIENTS_FILE: join(folder, 'clients.json'),
    },
    witness: {
      answer: (key) => {
        if (key === 'held') return new Promise<number>(() => undefined);
        return key === 'fails' ? 404 : 200;
      },
    },
  };
});
afterAll(async () => {
  await receiver?.stop();
  await rm(folder, { recursive: true });
});

/** Returns the sorted `[task ID, state]` pairs of the callbacks received at `path`. */
const told = (path: string) =>
  receiver.calls
    .filter((call) => call.path === path)
    .map(({ json }) => [json.task_id, json.state])
    .sort();

const base = (name: string, type: string, typeVersion: number, parameters = {}) => ({
  name,
  type: `n8n-nodes-base.${type}`,
  typeVersion,
  parameters,
});

test('a dispatched task calls its Callback URL once, whether it succeeds, is dead-lettered or is cancelled', async () => {
  const { n8n, credentials, witness, redis } = world;
  await publish(n8n, chain('work', [triggerNode(credentials, 'work'), effectNode(witness)]));
  const rows = JSON.stringify({ rows: ['succeeds', 'fails', 'held'].map((id) => ({ id })) });
  const dispatch = {
    name: 'Dispatch',
    type: ACTION,
    typeVersion: NEWEST_VERSION,
    credentials,
    parameters: {
      resource: 'task',
      operation: 'dispatch',
      queue: 'work',
      intent: 'try',
      deduplicateBy: 'task_id',
      taskId: '={{ $json.id }}',
      options: { callbackUrl: `${receiver.url}/n8n` },
    },
  };
  const sender = await n8n.api.createWorkflow(
    chain('sender', [
      base('Manual Trigger', 'manualTrigger', 1),
      base('Rows', 'set', 3.4, { mode: 'raw', jsonOutput: rows, options: {} }),
      base('Split', 'splitOut', 1, { fieldToSplitOut: 'rows', options: {} }),
      dispatch,
    ]),
  );
  const { executionId } = await n8n.api.runManually(sender.id, 'Manual Trigger');
  const { data } = await n8n.api.executionEnd(String(executionId));
  expect(data?.resultData.error?.message).toBeUndefined();
  await witness.waitFor(({ counts }) => counts().has('held'));
  await withRedis(redis, async (one) =>
    cancelTask(one, { queueId: await queueIdOfQueue(one, 'work'), key: 'held' }),
  );
  await receiver.waitFor(3);
  expect(told('/n8n')).toEqual([
    ['fails', 'dead_lettered'],
    ['held', 'canceled'],
    ['succeeds', 'done'],
  ]);
});

/**
 * Returns the names of the secrets that verify a callback's signature. Uses the Standard Webhooks reference library,
 * which is installed with n8n.
 */
function acceptedWith({ text, headers }: ReceivedCall): string[] {
  const { Webhook } = createRequire(join(n8nFolder(), 'package.json'))('standardwebhooks') as {
    Webhook: new (secret: string) => { verify(body: string, headers: object): unknown };
  };
  return Object.entries(SECRETS).flatMap(([name, secret]) => {
    try {
      new Webhook(secret).verify(text, headers);
      return [name];
    } catch {
      return [];
    }
  });
}

test('an API client of "agent-swarm serve" can have its own tenant, callback allowlist and signing secrets', async () => {
  const { n8n, credentials, redis, broker } = world;
  const { vhost } = world.brokerDraft().data as { vhost: string };
  const complete = {
    name: 'Complete',
    type: ACTION,
    typeVersion: NEWEST_VERSION,
    credentials,
    parameters: {
      resource: 'task',
      operation: 'complete',
      result: '={{ { tenant: $json.tenant } }}',
    },
  };
  await publish(n8n, chain('tenants', [triggerNode(credentials, 'tenants'), complete]));
  const intake = join(folder, 'intake.json');
  const clients = { acme: { key_env: 'ACME', tenant: 'Äcme' }, guest: { key_env: 'GUEST' } };
  await writeFile(intake, JSON.stringify({ queues: { tenants: {} }, clients }));
  const server = await startChild({
    name: 'agent-swarm serve',
    command: node24(),
    args: [
      ...[
        join(__dirname, '../../../dist/src/cli/main.js'),
        'serve',
        '--no-page',
        '--intake',
        intake,
      ],
      ...['--listen', '127.0.0.1:0', '--prefix', redis.prefix, ...redisFlags(redis)],
      ...['--rabbitmq', `amqp://127.0.0.1:${broker.port}/${encodeURIComponent(vhost)}`],
    ],
    env: { ...process.env, ACME: apiKeyOf('acme'), GUEST: apiKeyOf('guest') },
  });
  try {
    const url = `${(await server.waitForLine(/^http:/)).trim()}/tasks/tenants`;
    const send = (client: string, path: string) =>
      postAs(url, client, {
        intent: 'a',
        tenant: 'other',
        callback_url: `${receiver.url}/${path}`,
      });
    const before = receiver.calls.length;
    for (const client of ['acme', 'guest']) {
      expect(await send(client, client)).toMatchObject({ status: 202 });
    }
    expect(await send('guest', 'acme')).toMatchObject({ status: 400, field: 'callback_url' });
    await receiver.waitFor(before + 2);
    const calls = receiver.calls
      .slice(before)
      .map((call) => [call.path, [call.json.client, call.json.result, acceptedWith(call)]]);
    expect(Object.fromEntries(calls)).toEqual({
      '/acme': ['acme', { tenant: 'Äcme' }, ['acme', 'nextAcme']],
      '/guest': ['guest', { tenant: 'other' }, ['shared', 'nextShared']],
    });
    await n8n.logged(
      'main',
      /CALLBACK_CLIENTS is invalid for \\?"broken\\?": secret must be at least 24 bytes/,
    );
  } finally {
    await server.stop();
  }
});

test('call-back.json: an HTTP client receives the result by callback, even if n8n is killed between delivery attempts', async () => {
  const { n8n, redis, broker, credentials } = world;
  const { vhost } = world.brokerDraft().data as { vhost: string };
  const example = personalise(await readExample('call-back.json'), credentials, {
    Dispatch: { options: { callbackUrl: `${receiver.url}/clicked` } },
  });
  const { id } = await publish(n8n, example);
  const clicked = receiver.calls.length + 1;
  await n8n.api.runManually(id, 'Manual Trigger');
  await receiver.waitFor(clicked);
  const result = { report: 'A report about wind' };
  expect(receiver.calls.at(-1)).toMatchObject({
    path: '/clicked',
    json: { state: 'done', result },
  });

  const key = 'key-of-a-program-in-a-test';
  const server = await startServer({
    broker: brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: broker.port }], vhost }),
    redis,
    listen: { host: '127.0.0.1', port: 0 },
    env: { SHOP_KEY: key },
    intake: { queues: { reports: {} }, clients: { shop: { key_env: 'SHOP_KEY' } } },
    log: (text) => process.stderr.write(`${text}\n`),
  });
  const send = async (callback_url: string) => {
    const answer = await fetch(`${server.url}/tasks/reports`, {
      method: 'POST',
      headers: { authorization: `Bearer ${key}`, 'idempotency-key': 'report-1' },
      body: JSON.stringify({ intent: 'report', data: { topic: 'wind' }, callback_url }),
    });
    return { status: answer.status, json: (await answer.json()) as object };
  };
  const other = await startReceiver();
  try {
    expect(await send(`${other.url}/http`)).toMatchObject({
      status: 400,
      json: { field: 'callback_url', hint: expect.stringContaining('AGENT_SWARM_CALLBACK_URLS') },
    });
    expect(other.calls).toHaveLength(0);
    const before = receiver.calls.length;
    status = 503;
    expect(await send(`${receiver.url}/http`)).toMatchObject({ status: 202 });
    await receiver.waitFor(before + 1);
    await n8n.kill('main');
    status = 200;
    const tried = receiver.calls.length;
    await n8n.restartMain();
    await receiver.waitFor(tried + 1);
    const [first, ...others] = receiver.calls.slice(before);
    expect(first?.json).toMatchObject({
      task_id: 'report-1',
      queue: 'reports',
      state: 'done',
      result,
    });
    for (const call of others) {
      expect(call.headers['webhook-id']).toBe(first?.headers['webhook-id']);
      expect(call.text).toBe(first?.text);
    }
  } finally {
    await other.stop();
    await server.close();
  }
});
